#!/bin/sh
# Prints a directory with softhsm2-util, pkcs11-tool and their libraries: the installed ones, else those of Debian or Ubuntu.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
target=$root/.tools/softhsm
mkdir -p "$root/.tools"
exec 9>"$target.lock"
flock 9
if [ ! -e "$target" ]; then
	work=$(mktemp -d "$target.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	trap 'exit 130' INT TERM
	mkdir "$work/softhsm" "$work/unpacked"
	module=$(find /usr/lib /usr/lib64 -name libsofthsm2.so 2>/dev/null | head -n 1)
	if [ -n "$module" ] && util=$(command -v softhsm2-util) && tool=$(command -v pkcs11-tool); then
		ln -s "$module" "$util" "$tool" "$work/softhsm/"
	else
		echo 'softhsm: fetching SoftHSM and OpenSC (2 MB)' >&2
		"$root/hack/debian.sh" "$work/unpacked" softhsm2 libsofthsm2 opensc opensc-pkcs11 >&2 || {
			echo 'softhsm: error: the packages softhsm2 and opensc could not be fetched' >&2
			echo 'softhsm: hint: install them' >&2
			exit 1
		}
		# pkcs11-tool needs GLib, whose package has two names.
		if ldd "$work/unpacked/usr/bin/pkcs11-tool" | grep -q 'libglib.*not found'; then
			"$root/hack/debian.sh" "$work/unpacked" libglib2.0-0t64 2>/dev/null || "$root/hack/debian.sh" "$work/unpacked" libglib2.0-0 >&2
		fi
		cp "$work/unpacked/usr/bin/softhsm2-util" "$work/unpacked/usr/bin/pkcs11-tool" "$work/softhsm/"
		find "$work/unpacked" -type f -name libsofthsm2.so -exec cp {} "$work/softhsm/" \;
		find "$work/unpacked" \( -name 'libopensc.so*' -o -name 'libg*-2.0.so*' \) -exec cp -P {} "$work/softhsm/" \;
	fi
	mv "$work/softhsm" "$target"
fi
echo "$target"
