#!/bin/sh
# Runs after dpkg or rpm has installed or upgraded the package. It starts and restarts nothing.
set -eu

systemd-sysusers isthmus.conf

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
running=$(systemctl list-units --plain --no-legend --full --state=active 'isthmus-controlplane.service' 'isthmus-gateway.service' \
	'isthmus-ingress.service' 'isthmus-dashboard.service' 'isthmus-capture@*.service' 'isthmus-sidecar@*.service' | cut -d ' ' -f 1)
if [ -n "$running" ]; then
	echo 'isthmus: these units still run the previous version:'
	echo "$running" | sed 's/^/  /'
	echo 'isthmus: restart them with systemctl restart, the control plane first. Restarting a proxy interrupts its traffic.'
fi
