# Builds the images on any system that has Docker; see docs/reference/releases.md#images.
#
#   docker build --target proxy --tag registry.example.com/isthmus/proxy:1 .
#
# hack/images/shipped.go lists their contents. Go cross-compiles, so no architecture needs emulation.
# The image may have any version of Go: make fetches the one that go.mod names.
ARG GO_IMAGE=golang:1-bookworm
# The shipped images get glibc and the CA certificates from this image's Debian release.
ARG PYTHON_IMAGE=python:3.15-slim-bookworm

FROM --platform=$BUILDPLATFORM $GO_IMAGE AS go

FROM --platform=$BUILDPLATFORM $PYTHON_IMAGE AS build
COPY --from=go /usr/local/go /usr/local/go
ENV PATH=/usr/local/go/bin:$PATH GOPATH=/go
RUN apt-get update && apt-get install --yes --no-install-recommends make
WORKDIR /src
COPY . .
ARG TARGETARCH
ARG ARCHES
ARG IMAGES="controlplane proxy echo"
ARG REGISTRY=localhost/isthmus
ARG TAG=dev
ARG VERSION=dev
ARG COMMIT
ARG ISTHMUS_ENVOY
ARG ISTHMUS_ENVOY_AMD64
ARG ISTHMUS_ENVOY_AMD64_SHA256
ARG ISTHMUS_ENVOY_ARM64
ARG ISTHMUS_ENVOY_ARM64_SHA256
ARG ISTHMUS_ENVOY_RELEASES
ARG ISTHMUS_ENVOY_SOURCE
# The package lists of the cached layer above may name versions that Debian has since replaced.
RUN --mount=type=cache,target=/root/.cache --mount=type=cache,target=/go/pkg/mod \
    apt-get update && \
    make images ARCHES="${ARCHES:-$TARGETARCH}" IMAGES="$IMAGES" VERSION="$VERSION" COMMIT="$COMMIT"

# What make images takes from Docker.
FROM scratch AS archives
COPY --from=build /src/.cache/images/*.tar /

# The last file of an archive is its only layer.
FROM build AS unpacked
RUN for archive in .cache/images/*.tar; do \
      root=/images/$(basename "$archive" .tar) && mkdir -p "$root" && \
      tar -xOf "$archive" "$(tar -tf "$archive" | tail -n 1)" | tar -xC "$root" || exit 1; \
    done

FROM scratch AS base
ARG VERSION=dev
ARG COMMIT
LABEL org.opencontainers.image.version=$VERSION \
      org.opencontainers.image.revision=$COMMIT \
      org.opencontainers.image.licenses=Apache-2.0
USER 65532:65532

FROM base AS echo
LABEL org.opencontainers.image.title="Isthmus echo server"
COPY --from=unpacked /images/echo /
ENTRYPOINT ["/echo"]

FROM base AS proxy
LABEL org.opencontainers.image.title="Isthmus proxy"
COPY --from=unpacked /images/proxy /
ENV ISTHMUS_ENVOY=/usr/bin/envoy PATH=/usr/sbin:/usr/bin:/sbin:/bin
ENTRYPOINT ["/usr/bin/isthmus-proxy"]

FROM base AS controlplane
LABEL org.opencontainers.image.title="Isthmus control plane"
COPY --from=unpacked /images/controlplane /
ENTRYPOINT ["/isthmus-controlplane"]
