#!/bin/sh
# Builds the binaries of a released commit from the git history, once, and prints their directory.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
release=$1
bin=$root/.cache/releases/$release
if [ ! -d "$bin" ]; then
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	git -C "$root" archive "$release" | tar -x -C "$work"
	flags="-w -X isthmus.dev/isthmus/internal/version.version=$release"
	go build -C "$work" -ldflags "$flags" -o "$bin.partial/" ./cmd/...
	shop=./demo/shop
	[ -d "$work/$shop" ] || shop=./hack/shop # in the first release
	go build -C "$work" -ldflags "$flags" -o "$bin.partial/isthmus-shop" "$shop"
	mv "$bin.partial" "$bin"
fi
echo "$bin"
