#!/bin/sh
# Serves shared limits, for tests: ratelimit with a Redis of its own, on the port that is given.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
redis= ratelimit=
stop() {
	trap '' INT TERM
	# shellcheck disable=SC2086 # none, one or two numbers
	kill $ratelimit $redis 2>/dev/null || true
	wait
	rm -rf "$work"
}
trap stop EXIT
trap 'exit 0' INT TERM
mkdir -p "$work/config"
cp "$root/api/crdpb/server.yaml" "$work/config/isthmus.yaml"

LD_LIBRARY_PATH=$root/.tools/redis "$root/.tools/redis/redis-server" --port 0 --unixsocket "$work/redis" --save '' --appendonly no --dir "$work" --loglevel warning &
redis=$!
while ! [ -S "$work/redis" ]; do
	kill -0 $redis
	sleep 0.05
done
# The setup of docs/tasks/traffic.md, with other ports and a local Redis.
env GRPC_PORT="$1" HOST=127.0.0.1 PORT=0 DEBUG_HOST=127.0.0.1 DEBUG_PORT=0 USE_STATSD=false DISABLE_STATS=true RESPONSE_DYNAMIC_METADATA=true \
	REDIS_SOCKET_TYPE=unix REDIS_URL="$work/redis" RUNTIME_ROOT="$work" RUNTIME_WATCH_ROOT=false "$root/.tools/ratelimit" &
ratelimit=$!
wait $ratelimit
