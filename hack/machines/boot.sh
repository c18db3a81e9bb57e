#!/bin/sh
# Boots a test machine, and boots it again whenever it reboots. machines.sh starts it.
#
#	boot.sh supervise MACHINE-DIRECTORY
#
# The other stages are this script calling itself in new namespaces.
# shellcheck disable=SC2154 # the variables of the settings file
set -eu
self=$(readlink -f "$0")
stage=$1
dir=$2
# shellcheck source=/dev/null # name, address, gateway, dns, netns, bridge, resolved, enable, base, cgroup, dropped
. "$dir/settings"
root=$dir/root

supervise() {
	while :; do
		status=0
		unshare --net "$self" connect "$dir" || status=$?
		rm -f "$dir/pid"
		# reboot(2) in a PID namespace ends its first process with SIGHUP.
		[ "$status" = 129 ] || rm "$dir/reset" 2>/dev/null || break
	done
	echo "$status" >"$dir/exited"
}

# connect joins the new network namespace to the bridge. systemd-networkd sets the address during boot.
connect() {
	hash=$(echo "$dir" | sha256sum)
	port=m$(echo "$hash" | cut -c 1-10)
	mac=02$(echo "$hash" | cut -c 1-10 | sed 's/../:&/g') # stays the same, so neighbours' ARP entries survive a reboot
	nsenter --net="$netns" ip link delete "$port" 2>/dev/null || true
	nsenter --net="$netns" ip link add "$port" up master "$bridge" type veth peer name eth0 address "$mac" netns $$
	exec unshare --mount --uts --ipc --pid --fork --kill-child "$self" assemble "$dir"
}

# configure writes what distinguishes this machine from the shared root file system.
configure() {
	echo "$name" >"$root/etc/hostname"
	printf '127.0.0.1 localhost\n::1 localhost\n%s %s\n' "${address%/*}" "$name" >"$root/etc/hosts"
	tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
	cat >"$root/etc/systemd/network/eth0.network" <<-END
		[Match]
		Name=eth0
		[Network]
		Address=$address
		${gateway:+Gateway=$gateway}
		${dns:+DNS=$dns}
		LinkLocalAddressing=no
		IPv6AcceptRA=no
	END
	rm -f "$root/etc/resolv.conf"
	systemctl() { chroot "$root" systemctl --quiet "$@"; }
	# Not systemctl disable, which also runs the slow SysV tools.
	for unit in etcd nginx postgresql ssh; do
		rm "$root/etc/systemd/system/multi-user.target.wants/$unit.service"
	done
	rm -r "$root/etc/systemd/system/timers.target.wants"
	systemctl mask console-getty.service getty-static.service e2scrub_reap.service dev-hugepages.mount \
		sys-fs-fuse-connections.mount sys-kernel-config.mount sys-kernel-debug.mount sys-kernel-tracing.mount
	systemctl enable systemd-networkd.service
	for unit in $(echo "$enable" | tr , ' '); do
		systemctl add-wants multi-user.target "$unit.service"
	done
	if [ -n "$resolved" ]; then
		ln -s ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
	else
		systemctl mask systemd-resolved.service
		sed -i 's/^hosts:.*/hosts: files dns/' "$root/etc/nsswitch.conf"
		echo "nameserver ${dns:-127.0.0.1}" >"$root/etc/resolv.conf"
	fi
	touch "$dir/configured"
}

read_only() {
	[ ! -e "$1" ] || mount --bind -o ro "$1" "$1"
}

# assemble runs as PID 1. It mounts the machine's file systems, and hides or write-protects what is the host's.
assemble() {
	read -r pid _ </proc/self/stat # /proc is still the host's
	rm -rf "$dir/work"
	mkdir -p "$dir/upper" "$dir/work" "$root"
	# Without volatile, every unmount would sync the host's whole file system.
	mount -t overlay overlay -o "lowerdir=$base,upperdir=$dir/upper,workdir=$dir/work,volatile" "$root"
	mount -t tmpfs -o mode=755,nosuid tmpfs "$root/dev"
	for device in null zero full random urandom tty; do
		cp -a "/dev/$device" "$root/dev/"
	done
	mkdir "$root/dev/pts"
	mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts "$root/dev/pts"
	ln -s pts/ptmx "$root/dev/ptmx"
	touch "$root/dev/console"
	mount --bind "$dir/console" "$root/dev/console"
	mount -t tmpfs -o mode=755,nosuid,nodev tmpfs "$root/run"
	mount -t sysfs -o ro,nosuid,nodev,noexec sysfs "$root/sys"
	mount -t proc -o nosuid,nodev,noexec proc "$root/proc"
	mount --bind "$root/proc/sys" "$root/proc/sys"
	mount --bind "$root/proc/sys/net" "$root/proc/sys/net" # belongs to the network namespace, and stays writable
	mount -o remount,bind,ro "$root/proc/sys"
	for path in sysrq-trigger irq bus fs acpi; do
		read_only "$root/proc/$path"
	done
	cat /proc/sys/kernel/random/uuid >"$root/run/.boot_id"
	mount --bind -o ro "$root/run/.boot_id" "$root/proc/sys/kernel/random/boot_id"
	[ -e "$dir/configured" ] || configure

	[ ! -d "$cgroup" ] || find "$cgroup" -depth -type d -delete
	mkdir "$cgroup"
	echo 0 >"$cgroup/cgroup.procs"
	echo "$pid" >"$dir/pid"
	exec unshare --cgroup "$self" init "$dir"
}

# init starts systemd on cgroup v2, which works without controllers on a host that uses cgroup v1.
init() {
	mount -t cgroup2 -o nosuid,nodev,noexec cgroup2 "$root/sys/fs/cgroup"
	cd "$root"
	pivot_root . mnt
	cd /
	umount --lazy /mnt
	mount --make-rshared /
	exec env -i container=isthmus-test /usr/bin/setpriv --bounding-set "$dropped" /lib/systemd/systemd
}

case $stage in
supervise | connect | assemble | init) "$stage" ;;
*) echo "machines: error: unknown boot stage $stage" >&2 && exit 64 ;;
esac
