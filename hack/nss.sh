#!/bin/sh
# Puts the NSS libraries that the tests' Chromium needs into .tools/nss, unless this machine has them.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
tools=$root/.tools
if [ -d "$tools/nss" ] || [ -n "${ISTHMUS_CHROMIUM-}" ] || PATH=$PATH:/usr/sbin:/sbin ldconfig -p 2>/dev/null | grep -q libnss3.so; then
	exit 0
fi
mkdir -p "$tools"
work=$(mktemp -d "$tools/nss.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
echo 'nss: fetching libnss3 (2 MB)' >&2
"$root/hack/debian.sh" "$work" libnss3 libnspr4 libsqlite3-0 || {
	echo 'nss: error: the package libnss3 could not be fetched; Chromium needs it' >&2
	echo 'nss: hint: install libnss3 (Fedora: nss), or set ISTHMUS_CHROMIUM to a Chromium that runs here' >&2
	exit 1
}
mv -T "$work"/usr/lib/*-linux-gnu "$tools/nss"
