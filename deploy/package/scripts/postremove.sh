#!/bin/sh
# Runs after dpkg or rpm has removed the package's files. Keys, data and their users stay, even on a purge:
# /var/lib/isthmus may hold the only copy of a federation's root CA key.
set -eu

case ${1-} in
remove | 0)
	[ ! -d /run/systemd/system ] || systemctl daemon-reload
	;;
purge)
	rm -f /etc/isthmus/sidecars/*.yaml /var/lib/isthmus-capture/*.yaml
	rmdir /var/lib/isthmus-capture /etc/isthmus/sidecars /etc/isthmus 2>/dev/null || true
	;;
*) exit 0 ;;
esac

for directory in /var/lib/isthmus /var/lib/isthmus-gateway /var/lib/isthmus-ingress /var/lib/isthmus-sidecar /var/lib/isthmus-machine; do
	[ ! -d "$directory" ] || echo "isthmus: the keys and data in $directory were not deleted"
done
