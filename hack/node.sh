#!/bin/sh
# Runs node or npm, after a check that Node.js is new enough: hack/node.sh node|npm ARGS...
# It uses the Node.js on the PATH, or ISTHMUS_NODE and the npm beside it.
set -eu
want=$(cat "$(dirname "$0")/../.node-version")
[ -z "${ISTHMUS_NODE-}" ] || PATH=$(dirname "$ISTHMUS_NODE"):$PATH
node=${ISTHMUS_NODE:-node}

got=$("$node" --print 'parseInt(process.versions.node)' 2>/dev/null) || got=0
if [ "$got" -lt "$want" ]; then
	echo "node: error: $node is missing, or older than Node.js $want" >&2
	echo "node: hint: install Node.js $want, or set ISTHMUS_NODE=/path/to/node" >&2
	exit 1
fi

if [ "$1" = node ]; then
	shift
	exec "$node" "$@"
fi
exec "$@"
