#!/bin/sh
# Prints the path of Debian's or Ubuntu's HAProxy, for hack/kube/checks. It is unpacked into .tools/haproxy with the libraries that
# this machine lacks. Installing the package instead would start a service.
set -eu
root=$(cd "$(dirname "$0")/.." && pwd)
home=$root/.tools/haproxy
if ! "$home/run" -v >/dev/null 2>&1; then
	mkdir -p "$root/.tools"
	work=$(mktemp -d "$home.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	trap 'exit 130' INT TERM
	cat >"$work/run" <<'END'
#!/bin/sh
home=$(dirname "$0")
libraries=lib/$(uname -m)-linux-gnu
LD_LIBRARY_PATH=$home/usr/$libraries:$home/$libraries exec "$home/usr/sbin/haproxy" "$@"
END
	chmod +x "$work/run"
	echo 'haproxy: fetching haproxy (2 MB)' >&2
	"$root/hack/debian.sh" --with-dependencies "$work" haproxy && "$work/run" -v >/dev/null || {
		echo 'haproxy: error: the package haproxy could not be fetched, or does not run' >&2
		echo "haproxy: hint: install haproxy, and link it as $home/run" >&2
		exit 1
	}
	rm -rf "$home"
	mv "$work" "$home"
fi
echo "$home/run"
