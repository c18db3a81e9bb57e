#!/bin/sh
# Runs gofmt, go vet and staticcheck on the Go files added after the commit below, tests included, in every module,
# and oxlint on the TypeScript files added after it. The Go tools analyze whole packages; findings in older files are dropped.
set -eu
cd "$(dirname "$0")/.."
root=$PWD
since=24c33dad
hack/tools.sh staticcheck
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# added PATTERN... lists the new files, committed or not.
added() {
	git diff --name-only --find-renames --diff-filter=A "$since" -- "$@"
	git ls-files --others --exclude-standard "$@"
}

status=0
added '*.ts' '*.tsx' '*.mts' '*.cts' >"$work/new"
if [ ! -s "$work/new" ] || xargs hack/web.sh --lint <"$work/new" >&2; then
	echo "lint: $(wc -l <"$work/new") new TypeScript files have no findings"
else
	status=1
fi

added '*.go' >"$work/new"
[ -s "$work/new" ] || exit $status
xargs gofmt -l <"$work/new" | sed 's/$/: not formatted; run make fmt/' >"$work/findings"

# One line per package: its module's directory, then its own.
sed 's|/[^/]*$||' "$work/new" | sort -u | while read -r dir; do
	echo "$(dirname "$(cd "$dir" && go env GOMOD)") $root/$dir"
done >"$work/packages"
for module in $(cut -d' ' -f1 "$work/packages" | sort -u); do
	packages=$(awk -v module="$module" '$1 == module { print $2 }' "$work/packages")
	prefix=${module#"$root"}/
	for tool in "go vet" "$root/.tools/staticcheck"; do
		# shellcheck disable=SC2086 # lists of words
		(cd "$module" && $tool $packages) >"$work/output" 2>&1 && continue
		# A failure without a finding, or with a compile error, means that nothing was checked.
		if ! grep -q '\.go:[0-9]*:' "$work/output" || grep -q '^vet: \|(compile)$' "$work/output"; then
			cat "$work/output" >>"$work/findings"
		fi
		sed "s|^\./||; s|^|${prefix#/}|" "$work/output" | awk -F: 'NR == FNR { new[$0]; next } $1 in new' "$work/new" - >>"$work/findings"
	done
done
[ -s "$work/findings" ] || { echo "lint: $(wc -l <"$work/new") new Go files have no findings"; exit $status; }
cat "$work/findings" >&2
exit 1
