#!/bin/sh
# Prints the version of the checkout in the current directory, in the form of git describe: v0.4.0-3-g53eb770b is three commits
# after 0.4.0. Without a Git tag, the latest release in the manual's table of versions takes the tag's place.
set -eu
git describe --tags --abbrev=8 --dirty 2>/dev/null && exit 0

latest=$(sed -En 's/^\| ([0-9]+\.[0-9]+\.[0-9]+) \| ([0-9a-f]{8,}) \|.*/\1 \2/p' docs/reference/compatibility.md | sort -V | tail -n 1)
[ -n "$latest" ] || latest='0.0.0 HEAD'
if commit=$(git describe --always --abbrev=8 --dirty 2>/dev/null); then
	# A shallow clone lacks the release's commit.
	echo "v${latest% *}-$(git rev-list --count "${latest#* }..HEAD" 2>/dev/null || echo 0)-g$commit"
else
	echo "v${latest% *}-dev"
fi
