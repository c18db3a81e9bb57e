#!/bin/sh
# Checks that the interfaces of every release in hack/compat/releases still exist: Go packages (apidiff), protobuf messages
# (buf breaking), and the recorded commands, flags, JSON fields, HTTP routes, metric names and Helm values.
# It needs bin/ and the git history.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root"
hack/tools.sh apicheck buf
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
status=0
for release in $(sed -n 's/^\([0-9a-f]\{8,\}\) .*/\1/p' hack/compat/releases); do
	[ -f "hack/compat/$release.txt" ] || continue
	git cat-file -e "$release^{commit}" 2>/dev/null || {
		echo "compat: error: release $release is not in this clone" >&2
		echo 'compat: hint: run git fetch --unshallow' >&2
		exit 1
	}
	mkdir "$work/$release"
	git archive "$release" | tar -x -C "$work/$release"
	# With today's versions of its dependencies, the build cache already holds them.
	cp go.mod go.sum "$work/$release/"
	.tools/apicheck "$work/$release" . >&2 || {
		echo "compat: error: the Go packages are incompatible with those of $release; keep the old names, and deprecate them" >&2
		status=1
	}
	.tools/buf breaking --against "$work/$release" || status=1
	go run ./hack/compat check . "hack/compat/$release.txt" || status=1
	[ $status -ne 0 ] || echo "compat: the interfaces of $release are intact"
done
exit $status
