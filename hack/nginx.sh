#!/bin/sh
# Puts an nginx into .tools/, through which a test opens the dashboard: the installed one, else that of Debian or Ubuntu.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
tools=$root/.tools
[ ! -x "$tools/nginx" ] || exit 0
mkdir -p "$tools"
if installed=$(PATH=$PATH:/usr/sbin command -v nginx); then
	ln -sf "$installed" "$tools/nginx"
	exit 0
fi
work=$(mktemp -d "$tools/nginx.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
echo 'nginx: fetching nginx (0.5 MB)' >&2
"$root/hack/debian.sh" "$work" nginx && "$work/usr/sbin/nginx" -v 2>/dev/null || {
	echo 'nginx: error: the package nginx could not be fetched or does not run here' >&2
	echo 'nginx: hint: install nginx' >&2
	exit 1
}
mv "$work/usr/sbin/nginx" "$tools/"
