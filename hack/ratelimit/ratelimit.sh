#!/bin/sh
# Puts what the tests of shared limits run into .tools/: ratelimit, built from the Go module that go.mod here pins, and redis, a
# folder with the server and the libraries it needs. A redis-server that is installed is used; else the one of Debian or Ubuntu is
# fetched and unpacked, for which nobody has to be root. After that nothing is done until go.mod changes.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
tools=$root/.tools
mkdir -p "$tools"

if ! [ "$tools/ratelimit" -nt "$root/hack/ratelimit/go.mod" ]; then
	echo 'ratelimit: building envoyproxy/ratelimit' >&2
	# Its libraries have the versions of the product's: the build cache has most of them.
	(cd "$root/hack/ratelimit" && CGO_ENABLED=0 go build -ldflags '-s -w' -o "$tools/ratelimit.$$" github.com/envoyproxy/ratelimit/src/service_cmd)
	mv -f "$tools/ratelimit.$$" "$tools/ratelimit"
fi

[ ! -x "$tools/redis/redis-server" ] || exit 0
work=$(mktemp -d "$tools/redis.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
mkdir "$work/redis" "$work/unpacked"
if installed=$(command -v redis-server); then
	ln -s "$installed" "$work/redis/redis-server"
else
	echo 'ratelimit: fetching Redis (1.5 MB)' >&2
	"$root/hack/debian.sh" "$work/unpacked" redis-tools libjemalloc2 liblzf1 libatomic1 || {
		echo 'ratelimit: error: redis-server is missing, and its packages could not be fetched; tests of shared limits run it' >&2
		echo 'ratelimit: hint: install the package redis-server (Fedora: valkey-compat-redis)' >&2
		exit 1
	}
	cd "$work"
	# One program is all of Redis's, and goes by its name.
	mv unpacked/usr/bin/redis-check-rdb redis/redis-server
	find unpacked -name 'lib*.so*' -exec mv {} redis/ \;
fi
LD_LIBRARY_PATH=$work/redis "$work/redis/redis-server" --version >/dev/null
rm -rf "$tools/redis"
mv "$work/redis" "$tools/redis"
