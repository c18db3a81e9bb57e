#!/bin/bash
# Takes /root/isthmus.deb from installation to purge on one machine, 10.9.0.1, where nginx already runs.
# TestPackageLifecycle runs the steps on a test machine, and hack/kube/vm/package.sh in a virtual machine.
#
#	lifecycle.sh STEP...    # install, start, separate, upgrade; after a reboot: resume, remove, purge
set -euo pipefail
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root
cd
units=(isthmus-controlplane isthmus-gateway isthmus-ingress isthmus-capture@nginx isthmus-sidecar@nginx)

fail() {
	echo "lifecycle: error: $*" >&2
	exit 1
}
want() { [ "$1" = "$2" ] || fail "$3: got \"$1\", want \"$2\""; }

# await COMMAND... repeats a command until it succeeds.
await() {
	local deadline=$((SECONDS + 240))
	until "$@" >/root/await.log 2>&1; do
		[ $SECONDS -lt $deadline ] || fail "still failing: $*: $(cat /root/await.log)"
		sleep 0.5
	done
}

# denied USER COMMAND... expects the kernel to deny a command.
denied() {
	local output
	! output=$(runuser -u "$1" -- "${@:2}" 2>&1) || fail "user $1 may run: ${*:2}"
	grep -qi 'permission denied' <<<"$output" || fail "as $1, ${*:2} failed for another reason: $output"
}

serves() { [ "$("$@")" = hello ]; }
through_sidecars() { isthmus workload run --name client -- curl -fsS --max-time 30 http://site.web.svc.cluster.local/page; }
through_ingress() { curl -fsS --max-time 30 --header 'Host: site.example.com' http://10.9.0.1:443/page; }
gateway_ready() { isthmus check -o json | jq -e '.checks[] | select(.id == "gateway") | .status == "ok"'; }
processes() { systemctl show --property MainPID,NRestarts "${units[@]}"; }
machine_state() { nft list ruleset && ls /sys/class/net && cat /etc/resolv.conf; }
keys() { find /var/lib/isthmus/keys /var/lib/isthmus/trust /var/lib/isthmus-machine -type f | sort; }

await_traffic() {
	await gateway_ready
	await serves through_sidecars
	await serves through_ingress
	for unit in "${units[@]}"; do
		want "$(systemctl show --property NRestarts --value "$unit") $(systemctl is-active "$unit")" '0 active' "restarts and state of $unit"
	done
}

step_install() {
	echo hello >/var/www/html/page
	machine_state >state-before
	dpkg --install isthmus.deb
	want "$(systemctl list-units --no-legend 'isthmus-*')" '' 'units started by the installation'
	want "$(systemctl list-unit-files --no-legend --state enabled 'isthmus-*')" '' 'units enabled by the installation'
}

step_start() {
	systemctl enable --now isthmus-controlplane
	isthmus cluster init one --federation example.test --gateway 10.9.0.1:15443 >/dev/null
	systemctl enable --now isthmus-gateway
	isthmus machine token create -n web --service-account site | isthmus machine enroll --token - --name site
	isthmus workload add --name nginx --user www-data --service site --port http:80:http
	isthmus machine token create --role ingress | isthmus machine enroll --token - --name ingress
	# nginx has port 80. Port 443 needs the unit's capability too.
	isthmus apply -f - <<-'END'
		apiVersion: networking.istio.io/v1
		kind: Gateway
		metadata: {name: site, namespace: web}
		spec:
		  selector: {istio: ingressgateway}
		  servers: [{port: {number: 443, name: http, protocol: HTTP}, hosts: [site.example.com]}]
		---
		apiVersion: networking.istio.io/v1
		kind: VirtualService
		metadata: {name: site, namespace: web}
		spec:
		  hosts: [site.example.com]
		  gateways: [site]
		  http: [{route: [{destination: {host: site.web.svc.cluster.local}}]}]
	END
	await_traffic
}

step_separate() {
	local user file
	for user in www-data isthmus isthmus-gateway isthmus-ingress isthmus-proxy; do
		while read -r file; do
			denied "$user" cat "$file"
		done < <(keys | xargs -I FILE find FILE ! -user "$user")
		for file in /var/lib/isthmus /var/lib/isthmus-gateway /var/lib/isthmus-ingress /var/lib/isthmus-sidecar/nginx; do
			[ "$(stat --format %U "$file")" = "$user" ] || denied "$user" ls "$file"
		done
		[ "$user" = isthmus ] || denied "$user" socat /dev/null UNIX-CONNECT:/run/isthmus/admin.sock
	done
	install -d -o isthmus-proxy /var/lib/isthmus-sidecar/other
	want "$(nsenter --mount --target "$(systemctl show --property MainPID --value isthmus-sidecar@nginx)" ls /var/lib/isthmus-sidecar)" \
		nginx 'state directories that the sidecar sees'
	want "$(ps --no-headers -o user:20 -C isthmus-proxy,envoy | sort | uniq -c | xargs)" \
		'2 isthmus-gateway 2 isthmus-ingress 2 isthmus-proxy 1 root' 'agents and Envoys per user'
}

step_upgrade() {
	local before output
	before=$(processes)
	echo '# changed' >>/etc/isthmus/controlplane.conf
	output=$(dpkg --install isthmus.deb)
	want "$(processes)" "$before" 'processes after the upgrade'
	want "$(tail -n 1 /etc/isthmus/controlplane.conf)" '# changed' 'configuration after the upgrade'
	for unit in "${units[@]}"; do
		grep -qF "$unit.service" <<<"$output" || fail "the upgrade does not list $unit: $output"
	done
	serves through_ingress || fail 'the upgrade interrupted traffic'
	systemctl try-restart isthmus-controlplane
	await gateway_ready
	systemctl try-restart isthmus-gateway isthmus-ingress 'isthmus-capture@*' 'isthmus-sidecar@*'
	await_traffic
	want "$(journalctl --quiet --output cat --unit 'isthmus-*' --grep 'Failed with result|Killing process' || true)" '' 'unclean stops'
}

step_resume() {
	await_traffic
	local capture network
	capture=$(systemctl show --property ActiveEnterTimestampMonotonic --value isthmus-capture@nginx)
	network=$(systemctl show --property InactiveExitTimestampMonotonic --value systemd-networkd)
	[ "$capture" -le "$network" ] || fail 'the network started before the rules were installed'
}

step_remove() {
	keys >keys-before
	[ -s keys-before ] || fail 'no keys'
	dpkg --remove isthmus
	want "$(pgrep --list-name 'isthmus|envoy' || true)" '' 'processes after the removal'
	want "$(find /etc/systemd/system -name 'isthmus*')" '' 'enabled units after the removal'
	want "$(machine_state)" "$(cat state-before)" 'rules, interfaces and resolv.conf after the removal'
	want "$(tail -n 1 /etc/isthmus/controlplane.conf)" '# changed' 'configuration after the removal'
	serves curl -fsS http://10.9.0.1/page || fail 'nginx does not respond after the removal'
}

step_purge() {
	dpkg --purge isthmus
	[ ! -e /etc/isthmus ] || fail "the purge left $(find /etc/isthmus)"
	want "$(keys)" "$(cat keys-before)" 'keys after the purge'
}

for step; do
	echo "lifecycle: $step"
	"step_$step"
done
