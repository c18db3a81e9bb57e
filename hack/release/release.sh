#!/bin/sh
# Writes a release to dist/. make release calls it and sets VERSION, REGISTRY, ISTHMUS_LDFLAGS, TARGETS and the Go flags.
set -eu
cd "$(dirname "$0")/../.."

# fail MESSAGE HINT
fail() {
	echo "release: error: $1" >&2
	echo "release: hint: $2" >&2
	exit 1
}

# Every file in an archive gets the time of the commit.
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null) || fail "this directory is not a git clone" "build the release in a clone: its version comes from git"
COMMIT_DATE=$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)
known="linux/amd64 linux/arm64 darwin/arm64 darwin/amd64 windows/amd64"
[ -n "$TARGETS" ] || fail "TARGETS is empty" "choose from: $known"
for target in $TARGETS; do
	case " $known " in
	*" $target "*) ;;
	*) fail "unknown target $target" "choose from: $known" ;;
	esac
done
arches=$(printf '%s\n' $TARGETS | sed -n 's|^linux/||p')
hack/release/envoy.py $arches
goreleaser=$(hack/release/tool.sh goreleaser)
SYFT=$(hack/release/tool.sh syft)
export SOURCE_DATE_EPOCH COMMIT_DATE SYFT

work=.cache/release
rm -rf "$work" dist
go run ./hack/release/chart --registry "$REGISTRY" . "$VERSION" "$work/chart"
# A snapshot needs no tag and publishes nothing. Parallel builds would each compile the packages that they share.
TZ=UTC "$goreleaser" release --config hack/release/goreleaser.yaml --snapshot --parallelism 1 --timeout 4h

# GoReleaser cannot read a separate nFPM file, and make deb needs the same description.
for arch in $arches; do
	stem=$work/dist/isthmus_${VERSION}_linux_$arch
	mkdir "$work/$arch"
	tar -xzf "$stem.tar.gz" -C "$work/$arch"
	for format in deb rpm; do
		hack/release/package.sh "$format" "$arch" "$work/$arch/bin" "$work/$arch/libexec/isthmus/envoy" "$stem.$format"
	done
done

mkdir dist
find "$work/chart" "$work/dist" -maxdepth 1 -type f -name 'isthmus*' -exec mv {} dist/ \;
(cd dist && sha256sum isthmus* | LC_ALL=C sort -k 2 >checksums.txt)
rm -rf "$work"
ls dist/*
