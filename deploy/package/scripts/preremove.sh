#!/bin/sh
# Runs before dpkg or rpm removes the package's files. Only a removal stops the units, not an upgrade.
set -eu

# dpkg passes the action. rpm passes the number of versions that stay installed.
case ${1-} in
remove | 0) ;;
*) exit 0 ;;
esac

# Disabling a template disables all its instances.
systemctl --quiet --no-reload disable isthmus-controlplane.service isthmus-gateway.service isthmus-ingress.service \
	isthmus-dashboard.service isthmus-capture@.service isthmus-sidecar@.service || true

# In a chroot, the running units and the nftables rules belong to another system.
[ -d /run/systemd/system ] || exit 0
systemctl stop isthmus-controlplane.service isthmus-gateway.service isthmus-ingress.service \
	isthmus-dashboard.service 'isthmus-capture@*.service' 'isthmus-sidecar@*.service' || true

# Without their sidecars, the rules would block the traffic that they capture.
for file in /etc/isthmus/sidecars/*.yaml /var/lib/isthmus-capture/*.yaml; do
	[ ! -e "$file" ] || /usr/bin/isthmus-proxy capture --config "$file" --remove || {
		echo "isthmus: warning: the nftables rules of $file may still be installed" >&2
		echo 'isthmus: hint: find their table with "nft list tables" and delete it, or reboot' >&2
	}
done
