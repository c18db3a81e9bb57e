#!/bin/sh
# Prints the path of the Debian 12 root file system that all test machines share. The first call builds it.
set -eu
repository=$(cd "$(dirname "$0")/../.." && pwd)
packages=systemd-sysv,dbus,nftables,iproute2,curl,sudo,nginx-light,postgresql,postgresql-client,openssh-server,openssh-client
packages=$packages,python3,systemd-resolved,libnss-resolve,procps,bind9-dnsutils,jq,ca-certificates,socat,etcd-server,etcd-client

mkdir -p "$repository/.cache/machines"
cache=$(cd "$repository/.cache/machines" && pwd -P)
root=$cache/debian12-$(echo "$packages" | sha256sum | cut -c 1-8)
exec 9>"$cache/lock"
flock 9
if [ ! -d "$root" ]; then
	command -v mmdebstrap >/dev/null || {
		echo 'machines: error: mmdebstrap is not installed' >&2
		echo 'machines: hint: apt-get install mmdebstrap' >&2
		exit 1
	}
	# This host's package sources are known to be reachable.
	set --
	for file in /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources; do
		[ ! -s "$file" ] || set -- "$@" "$file"
	done
	echo 'machines: building a Debian 12 root file system' >&2
	rm -rf "$root.partial"
	# In namespaces of its own, an interrupted build leaves no mount and no process.
	unshare --mount --pid --fork --kill-child --mount-proc \
		mmdebstrap --quiet --variant=minbase --dpkgopt=force-unsafe-io --include="$packages" bookworm "$root.partial" "$@" >&2
	mv "$root.partial" "$root"
fi
echo "$root"
