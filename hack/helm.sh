#!/bin/sh
# Installs Helm from conda-forge into .tools/helm, once, and prints the program's path.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
prefix=$root/.tools/helm
if [ ! -e "$prefix/complete" ]; then
	command -v micromamba >/dev/null || {
		echo 'helm: error: micromamba is missing; it fetches Helm from conda-forge' >&2
		echo 'helm: hint: install micromamba' >&2
		exit 1
	}
	rm -rf "$prefix"
	micromamba create --yes --quiet --root-prefix "$root/.tools/mamba" --prefix "$prefix" --override-channels --channel conda-forge kubernetes-helm=4 >&2
	touch "$prefix/complete"
fi
echo "$prefix/bin/helm"
