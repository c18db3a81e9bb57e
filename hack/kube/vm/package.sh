#!/bin/sh
# Takes the Debian package from installation to purge in a virtual Debian 12 machine, with a reboot in between.
# Unlike the machines of hack/machines, it has Debian's kernel, kernel modules that load on demand, and cgroup controllers.
#
#	package.sh DEB
set -eu
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=hack/kube/vm/machine.sh
. "$here/machine.sh"

make_root dbus,iproute2,nftables,curl,jq,socat,nginx-light,systemd-resolved,libnss-resolve
cp "$1" "$root/root/isthmus.deb"
install -m 755 "$here/../../../test/machines/testdata/lifecycle.sh" "$root/opt/"
echo one >"$root/etc/hostname"
ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
printf '[NetDev]\nName=eth0\nKind=dummy\n' >"$root/etc/systemd/network/eth0.netdev"
printf '[Match]\nName=eth0\n[Network]\nAddress=10.9.0.1/24\n' >"$root/etc/systemd/network/eth0.network"
chroot "$root" systemctl --quiet enable systemd-networkd.service nftables.service
cat >"$root/opt/guest.sh" <<'G'
#!/bin/sh
echo "vm: Linux $(uname -r), $(systemctl is-system-running --wait)"
steps='install start separate upgrade'
[ ! -e /root/booted ] || steps='resume remove purge'
touch /root/booted
if /opt/lifecycle.sh $steps; then echo 'vm: PASS'; else journalctl --no-pager --boot --lines 100; fi
G
chmod 755 "$root/opt/guest.sh"
make_disk
boot
boot
