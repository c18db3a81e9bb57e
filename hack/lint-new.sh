#!/bin/sh
# Lints the files that were added after a release, tests included, in every module:
#
#   after 0.2.0: gofmt, go vet and staticcheck on Go files, and oxlint on TypeScript files
#   after 0.3.0: also golangci-lint, with the linters of .golangci.yml
#   after 0.6.0: also hack/ifinit
#
# hack/lint-old.txt lists the older files. The Go tools analyze whole packages; findings in older files are dropped.
#
#   hack/lint-new.sh [--quick] [PATH...]
#
# PATHs, named from the root of the clone, select files and directories. --quick omits go vet and staticcheck, whose first run
# analyzes every dependency.
set -eu
cd "$(dirname "$0")/.."
root=$(pwd -P)
vetted_since=0.2.0
strict_since=0.3.0
plain_since=0.6.0
tiers=$(cat hack/tiers.txt)
quick=false
[ "${1-}" != --quick ] || { quick=true && shift; }
for path; do
	[ -e "$path" ] || { echo "lint: error: $path does not exist" >&2 && exit 64; }
done
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git ls-files --cached --others --exclude-standard -- "$@" >"$work/selected"
: >"$work/findings"

# among LIST prints the lines that start with a file of the list.
among() { awk -F: 'FILENAME == ARGV[1] { listed[$0]; next } $1 in listed' "$1" -; }

# added RELEASE PATTERN... lists the selected files that are newer than the release, committed or not.
added() {
	release=$1
	shift
	git ls-files --cached --others --exclude-standard -- "$@" | among "$work/selected" |
		awk -v release="$release" 'FILENAME != "-" { if ($1 <= release) old[$2]; next } !($0 in old)' hack/lint-old.txt - |
		while read -r file; do [ ! -e "$file" ] || echo "$file"; done
}

# analyze LIST COMMAND... runs the command on the packages of the listed files, once per module, and notes their findings.
analyze() {
	list=$1
	shift
	# One line per package: its module's directory, then its own.
	xargs -r dirname <"$list" | sort -u | while read -r dir; do
		echo "$(dirname "$(cd "$root/$dir" && go env GOMOD)") $root/$dir"
	done >"$work/packages"
	for module in $(cut -d' ' -f1 "$work/packages" | sort -u); do
		packages=$(awk -v module="$module" '$1 == module { print $2 }' "$work/packages")
		# shellcheck disable=SC2086 # a list of words
		(cd "$module" && "$@" $packages) >"$work/output" 2>&1 && continue
		# A failure without a finding, or with a compile error, means that nothing was checked.
		if ! grep -q '\.go:[0-9]*:' "$work/output" || grep -q '^vet: \|^level=error\|(compile)$\|(typecheck)$' "$work/output"; then
			echo "lint: error: $1 failed in $module" | cat - "$work/output" >>"$work/findings"
			continue
		fi
		sed "s|^\./||; s|^[^/]|$module/&|; s|^$root/||" "$work/output" | among "$list" >>"$work/findings"
	done
}

status=0
added "$vetted_since" '*.ts' '*.tsx' '*.mts' '*.cts' >"$work/typescript"
xargs -r hack/web.sh --lint <"$work/typescript" >&2 || status=1

added "$vetted_since" '*.go' >"$work/vetted"
xargs -r "$(go env GOROOT)/bin/gofmt" -l <"$work/vetted" | sed 's/$/: not formatted; run make fmt/' >>"$work/findings"
if ! $quick; then
	hack/tools.sh staticcheck
	analyze "$work/vetted" go vet -tags "$tiers"
	analyze "$work/vetted" "$root/.tools/staticcheck" -tags "$tiers"
fi

added "$strict_since" '*.go' >"$work/strict"
hack/tools.sh golangci-lint
# Cached findings have absolute paths, so clones must not share them.
export GOLANGCI_LINT_CACHE="$root/.cache/golangci-lint"
analyze "$work/strict" "$root/.tools/golangci-lint" run --config "$root/.golangci.yml" --build-tags "$tiers" --path-mode abs \
	--show-stats=false --output.text.print-issued-lines=false --output.text.colors=false

added "$plain_since" '*.go' >"$work/plain"
go run ./hack/ifinit <"$work/plain" >>"$work/findings"

cat "$work/findings" >&2
[ $status -eq 0 ] && [ ! -s "$work/findings" ] || exit 1
echo "lint: no findings in $(wc -l <"$work/typescript") TypeScript and $(wc -l <"$work/vetted") Go files," \
	"of which golangci-lint checked $(wc -l <"$work/strict")"
