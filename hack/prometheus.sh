#!/bin/sh
# Puts a Prometheus into .tools/, which tests compare answers with, and its promtool, which tests alerts: those that are installed, else
# those of Debian or Ubuntu.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
tools=$root/.tools
[ ! -x "$tools/prometheus" ] || [ ! -x "$tools/promtool" ] || exit 0
mkdir -p "$tools"
if installed=$(command -v prometheus) && promtool=$(command -v promtool); then
	ln -sf "$installed" "$tools/prometheus"
	ln -sf "$promtool" "$tools/promtool"
	exit 0
fi
work=$(mktemp -d "$tools/prometheus.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
echo 'prometheus: fetching Prometheus (19 MB)' >&2
"$root/hack/debian.sh" "$work" prometheus || {
	echo 'prometheus: error: the package prometheus could not be fetched; tests compare query results with it' >&2
	echo 'prometheus: hint: install Prometheus' >&2
	exit 1
}
"$work/usr/bin/prometheus" --version >/dev/null 2>&1
mv "$work/usr/bin/prometheus" "$work/usr/bin/promtool" "$tools/"
