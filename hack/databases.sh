#!/bin/sh
# Installs MySQL, MongoDB and a client for each from conda-forge into .tools/databases, for TestDatabases.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
prefix=$root/.tools/databases
[ ! -e "$prefix/complete" ] || exit 0
command -v micromamba >/dev/null || {
	echo 'databases: error: micromamba is missing; it fetches MySQL and MongoDB from conda-forge' >&2
	echo 'databases: hint: install micromamba' >&2
	exit 1
}
echo 'databases: fetching MySQL and MongoDB (1 GB on disk)' >&2
# A conda environment cannot be moved, so it is created in place and marked when it is complete.
rm -rf "$prefix"
micromamba create --yes --quiet --root-prefix "$root/.tools/mamba" --prefix "$prefix" --override-channels --channel conda-forge \
	mysql-server=9 mysql-client=9 mongodb=8 pymongo=4 || {
	echo 'databases: error: the packages could not be installed from conda-forge' >&2
	exit 1
}
touch "$prefix/complete"
