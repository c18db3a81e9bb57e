#!/bin/sh
# Prints the pattern for go test's -run or -skip that matches the tests of some tiers.
#
#   hack/tier.sh DIRECTORY TIER...
#
# A test file declares its tier with "//go:build TIER || !tier". The tiers of a package share their helpers, so no build sets the
# tag "tier": go test, the linters and editors see every file.
set -eu
dir=$1
shift
names=
for tier; do
	found=$(grep -rlFx --include='*_test.go' "//go:build $tier || !tier" "$dir" | xargs -r sed -n 's/^func Test\([[:alnum:]_]*\)(.*/\1/p')
	[ -n "$found" ] || { echo "tier: error: no test in $dir has the tag $tier" >&2 && exit 1; }
	names="$names $found"
done
# shellcheck disable=SC2086 # a list of words
echo "^Test($(printf '%s\n' $names | sort | paste -sd'|' -))\$"
