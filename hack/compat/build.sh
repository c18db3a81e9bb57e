#!/bin/sh
# Builds the binaries of a released commit from the git history, once, and prints their directory.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
release=$1
tree=$root/.cache/releases/$release
if [ ! -d "$tree/bin" ]; then
	rm -rf "$tree"
	mkdir -p "$tree"
	git -C "$root" archive "$release" | tar -x -C "$tree"
	cd "$tree"
	flags="-w -X isthmus.dev/isthmus/internal/version.version=$release"
	go build -ldflags "$flags" -o partial/ ./cmd/...
	go build -ldflags "$flags" -o partial/isthmus-shop ./demo/shop
	mv partial bin
fi
echo "$tree/bin"
