#!/bin/sh
# Checks that the interfaces of every release in hack/compat/releases still exist: Go packages (apidiff), protobuf messages
# (buf breaking), and the recorded commands, flags, JSON fields, HTTP routes, metric names and Helm values.
# It needs bin/ and the git history.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root"
hack/tools.sh apidiff buf
module=$(go list -m)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
status=0
for release in $(sed -n 's/^\([0-9a-f]\{8,\}\) .*/\1/p' hack/compat/releases); do
	[ -f "hack/compat/$release.txt" ] || continue
	tree=$root/.cache/compat/$release
	if [ ! -f "$tree/api.export" ]; then
		git cat-file -e "$release^{commit}" 2>/dev/null || {
			echo "compat: error: release $release is not in this clone" >&2
			echo 'compat: hint: run git fetch --unshallow' >&2
			exit 1
		}
		# The source stays out of the clone, where tools that walk the tree would find it.
		mkdir -p "$tree" "$work/$release"
		git archive "$release" | tar -x -C "$work/$release"
		.tools/buf build "$work/$release" -o "$tree/protobuf.binpb"
		(cd "$work/$release" && "$root/.tools/apidiff" -m -w api.export "$module" 2>log && mv api.export "$tree/" || { cat log >&2; exit 1; })
	fi
	.tools/apidiff -m -incompatible "$tree/api.export" "$module" >"$work/changes" 2>"$work/log" || { cat "$work/log" >&2; exit 1; }
	if [ -s "$work/changes" ]; then
		echo "compat: error: incompatible changes to the Go packages of $release; keep the old names, and deprecate them:" >&2
		cat "$work/changes" >&2
		status=1
	fi
	.tools/buf breaking --against "$tree/protobuf.binpb" || status=1
	go run ./hack/compat check . "hack/compat/$release.txt" || status=1
	[ $status -ne 0 ] || echo "compat: the interfaces of $release are intact"
done
exit $status
