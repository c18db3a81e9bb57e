# Release archives, packages and container images; see docs/reference/releases.md. Included by the Makefile.

# The platforms that make release builds.
TARGETS := linux/amd64 linux/arm64 darwin/arm64 darwin/amd64 windows/amd64
HOST_ARCH = $(shell GOTOOLCHAIN=$(GOTOOLCHAIN) go env GOHOSTARCH)

.PHONY: release
release: ## write archives, packages, the Helm chart, SBOMs and checksums to dist/ (TARGETS, REGISTRY)
	@VERSION='$(VERSION)' REGISTRY='$(REGISTRY)' TARGETS='$(TARGETS)' \
		ISTHMUS_LDFLAGS='$(LDFLAGS) -X isthmus.dev/isthmus/internal/version.registry=$(REGISTRY)' hack/release/release.sh

# The modules whose code is shipped, or builds and pushes the images. The others hold tools and test programs.
VULN_MODULES := . hack/images hack/images/push

# Scan the Go code for known vulnerabilities with govulncheck (VULNDB, VULN_MODULES).
.PHONY: vuln
vuln:
	@VULNDB='$(VULNDB)' hack/vuln.sh $(VULN_MODULES)

# Install from a clone and from an archive; check that releases are reproducible; build the Dockerfile (root).
# It builds only this machine's target, unless ISTHMUS_TEST_TARGETS lists more.
.PHONY: test-release
test-release:
	go test -C hack/images/push ./...
	go test ./test/release -tags long -count=1 -v -timeout 2h

# Write a Debian package of bin/ to bin/isthmus.deb, uncompressed.
.PHONY: deb
deb: binaries
	@hack/release/envoy.py $(HOST_ARCH)
	@VERSION='$(VERSION)' DEB_COMPRESSION=none hack/release/package.sh deb $(HOST_ARCH) bin .cache/cross/$(HOST_ARCH)/envoy bin/isthmus.deb

# Install the package on Debian machines with systemd, in namespaces (root; needs mmdebstrap).
.PHONY: test-machines
test-machines: deb
	@hack/machines/rootfs.sh >/dev/null
	go test ./test/machines -tags long -vet=off -count=1 -v -timeout 1h

# Install the package in a virtual Debian machine with its stock kernel (root; needs qemu, mmdebstrap).
.PHONY: test-package-vm
test-package-vm: deb
	hack/kube/vm/package.sh bin/isthmus.deb

IMAGES := controlplane proxy echo
# The architectures of the images. An archive is for a local runtime; a registry may serve any cluster.
ARCHES = $(HOST_ARCH)
push: ARCHES := amd64 arm64

.PHONY: image-names
image-names:
	@test -n "$(REGISTRY)" && test -n "$(TAG)" || { echo 'images: error: REGISTRY and TAG are required' >&2; \
		echo 'images: hint: add REGISTRY=registry.example.com/isthmus TAG=1' >&2; exit 2; }

# Write image archives to .cache/images: make images REGISTRY=... TAG=... (ARCHES).
.PHONY: images
images: image-names
	@IMAGES='$(IMAGES)' ARCHES='$(ARCHES)' VERSION='$(VERSION)' COMMIT='$(COMMIT)' hack/release/images.sh
	@ls $(IMAGES:%=.cache/images/%.tar)

# The build takes minutes, so a wrong name or password is reported before it.
.PHONY: push-access
push-access: image-names
	@hack/release/images.sh --check
	@go run -C hack/images/push . --check $(IMAGES:%="$(REGISTRY)/%:$(TAG)")

.PHONY: push
push: push-access images ## push the images for amd64 and arm64: make push REGISTRY=... TAG=... (ARCHES)
	@go run -C hack/images/push . $(IMAGES:%="$(CURDIR)/.cache/images/%.tar")

# Push a Helm chart that installs those images: make push-chart REGISTRY=... TAG=...
.PHONY: push-chart
push-chart: image-names
	@helm=$$(command -v helm || hack/helm.sh) && \
		chart=$$(SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct || date +%s) go run ./hack/release/chart \
			--registry "$(REGISTRY)" --tag "$(TAG)" . '$(VERSION)' .cache/chart) && \
		"$$helm" push "$$chart" "oci://$(REGISTRY)/charts"

# The binaries for another architecture, in .cache/cross/ARCH. hack/images calls this.
cross-%:
	@GOOS=linux GOARCH=$* $(MAKE) binaries BINARIES_DIR=.cache/cross/$*

.PHONY: kind
kind: ## try Isthmus in two kind clusters, with a sample shop (needs Docker, kind and kubectl)
	@hack/kind/kind.sh up

# Remove what make kind created.
.PHONY: kind-down
kind-down:
	@hack/kind/kind.sh down
