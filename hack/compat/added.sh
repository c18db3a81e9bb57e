#!/bin/sh
# Checks that hack/compat/added.txt lists exactly the exported Go names that the latest release lacks. It does not compile the product.
set -eu
cd "$(dirname "$0")/../.."
release=$(sed -n 's/^\([0-9a-f]\{8,\}\) .*/\1/p' hack/compat/releases | tail -n 1)
git cat-file -e "$release^{commit}" 2>/dev/null || {
	echo "compat: error: release $release is not in this clone" >&2
	echo 'compat: hint: run git fetch --unshallow' >&2
	exit 1
}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git archive "$release" '*.go' | tar -x -C "$work"
go run ./hack/compat added "$work" .
echo "compat: every exported name added since $release is listed"
