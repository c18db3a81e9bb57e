#!/bin/sh
# Unpacks packages of Debian or Ubuntu into a folder, for which nobody has to be root.
# --with-dependencies adds the packages that they need and this machine lacks.
#
#   hack/debian.sh [--with-dependencies] FOLDER PACKAGE...
set -eu
dependencies=false
if [ "$1" = --with-dependencies ]; then
	dependencies=true
	shift
fi
folder=$1
shift
packages=$*
command -v apt-get >/dev/null || exit 1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
mkdir -p "$work/lists/partial" "$work/packages"
cd "$work/packages"

# download APT-OPTION...
# shellcheck disable=SC2046,SC2086 # lists of words
download() {
	plan=
	if $dependencies; then
		plan=$(apt-get "$@" --simulate --no-install-recommends install $packages) || return
	fi
	apt-get "$@" download $packages $(echo "$plan" | awk '$1 == "Inst" { print $2 }')
}
download >"$work/log" 2>&1 || {
	# This machine has no lists of packages, or old ones: lists of our own.
	own="-o Dir::State::Lists=$work/lists -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o Debug::NoLocking=1"
	# shellcheck disable=SC2086 # a list of words
	{ apt-get $own update && download $own; } >"$work/log" 2>&1 || {
		cat "$work/log" >&2
		exit 1
	}
}
for package in *.deb; do
	dpkg-deb -x "$package" "$folder"
done
