#!/bin/sh
# Installs Vault from conda-forge into .tools/vault, once, and prints the program's path.
# Run it only through test/kit/vaulttest: a bundled database driver probes cloud metadata addresses at every start.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
prefix=$root/.tools/vault
mkdir -p "$root/.tools"
exec 9>"$prefix.lock"
flock 9
if [ ! -e "$prefix/complete" ]; then
	command -v micromamba >/dev/null || {
		echo 'vault: error: micromamba is missing; it fetches Vault from conda-forge' >&2
		echo 'vault: hint: install micromamba' >&2
		exit 1
	}
	rm -rf "$prefix"
	micromamba create --yes --quiet --root-prefix "$root/.tools/mamba" --prefix "$prefix" --override-channels --channel conda-forge vault=2.0 >&2
	touch "$prefix/complete"
fi
echo "$prefix/bin/vault"
