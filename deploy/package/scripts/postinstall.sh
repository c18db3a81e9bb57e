#!/bin/sh
# Runs after dpkg or rpm has installed or upgraded the package. It starts and restarts nothing.
set -eu

systemd-sysusers isthmus.conf

# Earlier releases stored no last valid copy of a sidecar's file, and the next start of its capture unit may be a boot.
for file in /etc/isthmus/sidecars/*.yaml; do
	copy=/var/lib/isthmus-capture/${file##*/}
	if [ -e "$file" ] && [ ! -e "$copy" ]; then
		/usr/bin/isthmus workload validate --file "$file" >/dev/null && install -D -m 644 "$file" "$copy" ||
			echo "isthmus: warning: correct $file now; after a reboot, its service would accept connections without mTLS" >&2
	fi
done

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
running=$(systemctl list-units --plain --no-legend --full --state=active 'isthmus-controlplane.service' 'isthmus-gateway.service' \
	'isthmus-ingress.service' 'isthmus-dashboard.service' 'isthmus-capture@*.service' 'isthmus-sidecar@*.service' | cut -d ' ' -f 1)
if [ -n "$running" ]; then
	echo 'isthmus: these units still run the previous version:'
	echo "$running" | sed 's/^/  /'
	echo 'isthmus: restart them with systemctl restart, the control plane first. Restarting a proxy interrupts its traffic.'
fi
