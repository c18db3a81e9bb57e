#!/bin/sh
# Runs a lab inside a virtual Debian 12 machine and checks it there: cgroup v2 under systemd, a stock kernel, all of
# root's capabilities. The processor is emulated, so no virtualisation is needed; a run takes some five minutes.
#
#	vm.sh KUBELAB IMAGES    # the program; a folder with tools.tar
set -eu
here=$(cd "$(dirname "$0")" && pwd)
kubelab=$1
images=$2

# shellcheck source=hack/kube/vm/machine.sh
. "$here/machine.sh"

make_root runc,iproute2,nftables,conntrack,socat
install -D -m 755 "$kubelab" "$root/usr/local/bin/kubelab"
install -D -m 755 "$here/guest.sh" "$root/opt/guest.sh"
cp -a "$("$kubelab" build)" "$root/opt/kube"
cp "$images/tools.tar" "$root/opt/"
make_disk
boot
