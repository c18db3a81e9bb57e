#!/bin/sh
# Builds the dashboard's page from dashboard/web into dashboard/dist, which is committed, so that Go programs build without Node.
#
#   hack/web.sh            write dashboard/dist
#   hack/web.sh --verify   test the page's parts and their imports, write nothing; exit 1 if dashboard/dist is not what its sources give
#   hack/web.sh --lint FILE...  run oxlint on the files, named from the root of the clone
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
cd "$root/dashboard/web"
node=$root/hack/node.sh

# What is installed belongs to one lock file and one Node.
stamp=$("$node" node --version)
stamp="$stamp $(cksum <package-lock.json)"
if [ "$(cat node_modules/.isthmus 2>/dev/null)" != "$stamp" ]; then
	echo 'web: fetching the dashboard dependencies from npm' >&2
	"$node" npm ci --no-audit --no-fund --loglevel=error >&2 || {
		echo 'web: error: npm could not fetch the packages of dashboard/web/package-lock.json' >&2
		echo 'web: hint: check the network and the settings of npm (npm config list)' >&2
		exit 1
	}
	echo "$stamp" >node_modules/.isthmus
fi
if [ "${1-}" = --lint ]; then
	shift
	cd "$root"
	exec "$node" node dashboard/web/node_modules/oxlint/bin/oxlint --config dashboard/web/.oxlintrc.json --deny-warnings --format unix "$@"
fi
"$node" node node_modules/typescript/bin/tsc --noEmit
case ${1-} in
'')
	"$node" node node_modules/vite/bin/vite.js build --logLevel warn
	;;
--verify)
	"$node" node node_modules/oxlint/bin/oxlint --config .oxlintrc.json --allow correctness --format unix src
	"$node" node node_modules/vitest/vitest.mjs run
	stage=$(mktemp -d)
	trap 'rm -rf "$stage"' EXIT
	"$node" node node_modules/vite/bin/vite.js build --logLevel warn --emptyOutDir --outDir "$stage"
	diff -r "$root/dashboard/dist" "$stage" >/dev/null || {
		echo 'web: error: dashboard/dist is out of date with dashboard/web' >&2
		echo 'web: hint: run make dashboard and commit the result' >&2
		exit 1
	}
	;;
--install) "$root/hack/chromium.sh" >/dev/null ;;
*)
	echo "web: error: unknown argument $1 (--verify, --lint and --install are known)" >&2
	exit 64
	;;
esac
