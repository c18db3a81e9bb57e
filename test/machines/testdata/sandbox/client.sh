#!/bin/sh
# client.sh CHECK HOST sends traffic that needs something which a sandbox can deny, and fails unless it gets the right result.
# TestTrafficInSystemdSandbox and TestTrafficInRestrictedPod run it.
set -eu
host=$2

expect() {
	[ "$2" = "$3" ] || { echo "$1: got $2, want $3" >&2; exit 1; }
}

# Prints how many of 500 requests get a status. That many make LuaJIT compile a script, which needs executable memory.
count() {
	curl -sS -m 10 -o /dev/null -w '%{http_code}\n' "http://$host:8080/$1?[1-500]" | grep -cx "$2" || true
}

case $1 in
ready)
	expect 'the header from Lua' "$(curl -sSf -m 5 "http://$host:8080/")" marked
	;;
retries)
	[ "$(count flaky/once 503)" -gt 0 ] || { echo 'the server never fails, so this tests no retry' >&2; exit 1; }
	expect 'responses with retries' "$(count flaky/retried 200)" 500
	;;
lua)
	expect 'requests with the header from Lua' "$(curl -sS -m 10 "http://$host:8080/?[1-500]" | grep -cx marked)" 500
	;;
reset)
	# Gopher sends one line that is not HTTP. curl exits with 56 after a reset, and with 0 after a close.
	expect 'the result of a reset connection' "$(curl -s -m 10 -w '%{exitcode}' "gopher://$host:8081/1hello")" 56
	;;
slow-readers)
	# Each download must still be running when its time is up, which is exit code 28.
	expect 'downloads that last' "$(curl -s --parallel --parallel-immediate --no-progress-meter --limit-rate 100k -m 20 \
		-o /dev/null -w '%{http_code} %{exitcode}\n' "http://$host:8080/large?[1-40]" | grep -cx '200 28')" 40
	;;
session)
	# Only the agent ends a connection that keeps sending on a lost path.
	while echo open; do sleep 0.2; done | socat - "TCP:$host:8082" >/tmp/session || true
	echo ended >>/tmp/session
	;;
*)
	echo "unknown check $1" >&2
	exit 2
	;;
esac
