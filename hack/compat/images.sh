#!/bin/sh
# Writes DIR/controlplane.tar and DIR/proxy.tar with the binaries of a released commit, as isthmus.local/NAME:TAG.
#
#   hack/compat/images.sh COMMIT TAG DIR
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
bin=$("$root/hack/compat/build.sh" "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# hack/images packs the binaries of the checkout that it is in.
(cd "$root" && cp -r --parents hack/images hack/release hack/envoy-requirements.txt LICENSE NOTICE dashboard/dist "$work")
ln -s "$bin" "$work/bin"
echo 'binaries:' >"$work/Makefile"
for name in controlplane proxy; do
	ISTHMUS_ENVOY=$root/.tools/envoy go run -C "$work/hack/images" ./cmd/images make $name --name "isthmus.local/$name:$2" \
		-o "$3/$name.tar" --work "$root/.cache/images"
done
