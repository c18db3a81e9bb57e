#!/bin/sh
# Puts Debian's or Ubuntu's tinyproxy into .tools/, for test/networks.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
[ ! -x "$root/.tools/tinyproxy" ] || exit 0
mkdir -p "$root/.tools"
work=$(mktemp -d "$root/.tools/tinyproxy.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
echo 'tinyproxy: fetching tinyproxy (50 kB)' >&2
"$root/hack/debian.sh" "$work" tinyproxy-bin || {
	echo 'tinyproxy: error: the package tinyproxy-bin could not be fetched' >&2
	echo "tinyproxy: hint: install tinyproxy, and link it as $root/.tools/tinyproxy" >&2
	exit 1
}
mv "$work/usr/bin/tinyproxy" "$root/.tools/"
