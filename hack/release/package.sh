#!/bin/sh
# Builds the package that deploy/package/nfpm.yaml describes. VERSION is the output of git describe.
#
#	package.sh deb|rpm ARCH BIN-DIRECTORY ENVOY OUTPUT    # paths are relative to the repository
set -eu
cd "$(dirname "$0")/../.."
nfpm=$(hack/release/tool.sh nfpm)
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct 2>/dev/null || date +%s)

# dpkg and rpm must sort versions as the commits are ordered, and rpm allows no hyphen in a version.
case $VERSION in
*[0-9].[0-9]*.[0-9]*) version=$(echo "${VERSION#v}" | sed -E 's/-dirty$/+dirty/; s/-([0-9]+)-(g[0-9a-f]+)/+\1.\2/; s/-/~/; s/-/./g') ;;
*) version=0.0.0+$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S).g$(echo "$VERSION" | tr - .) ;;
esac

export SOURCE_DATE_EPOCH PACKAGE_VERSION="$version" PACKAGE_ARCH="$2" PACKAGE_BIN="$3"
PACKAGE_ENVOY=$(readlink -f "$4") # nFPM would package a symbolic link as one
export PACKAGE_ENVOY
sed "s/compression: gzip/compression: ${DEB_COMPRESSION:-gzip}/" deploy/package/nfpm.yaml |
	TZ=UTC "$nfpm" package --config - --packager "$1" --target "$5" >&2
