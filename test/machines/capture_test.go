//go:build long

package machines

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

const (
	addWeb = "isthmus workload add --name web-1 --service-account web --user www-data --service web --port http:80 --probe http:/page"
	addDB  = "isthmus workload add --name db-1 --service-account db --user postgres --service db --port tcp:5432 --loopback"
	// networkState prints everything that a sidecar changes on a machine.
	networkState = `nft --terse list ruleset; ls /proc/sys/net/ipv4/conf; ip -4 route show table all; cat /etc/resolv.conf
		resolvectl dns || true; resolvectl domain || true
		find /etc/isthmus /etc/systemd/system /var/lib/isthmus-sidecar /run/isthmus-sidecar -mindepth 2 2>/dev/null | sort || true
		systemctl list-units --all --plain --no-legend 'isthmus-sidecar@*' 'isthmus-capture@*'`

	fetchWeb = "curl -fsS -m 5 http://web.shop.svc.cluster.local/page"
	queryDB  = "cd /; sudo -u www-data PGPASSWORD=secret psql -h db.shop.svc.cluster.local -U shop postgres -Atc 'select inet_client_addr()'"
	// answerDNS is a DNS server at its first argument. It resolves every name to its second, and logs the names.
	answerDNS = `import socket, sys
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
s.bind((sys.argv[1], 53))
while True:
    q, client = s.recvfrom(512)
    end = q.index(0, 12) + 5
    print(q[12:end], flush=True)
    answer = b"\xc0\x0c\0\1\0\1\0\0\0\1\0\4" + socket.inet_aton(sys.argv[2]) if q[end-3] == 1 else b""
    s.sendto(q[:2] + b"\x81\x80\0\1\0" + bytes([len(answer) > 0]) + bytes(4) + q[12:end] + answer, client)
`
)

// captureLab is a control plane that also serves DNS and HTTP outside the mesh, a machine with systemd-resolved and two services,
// and a machine with a plain resolv.conf.
type captureLab struct{ cp, both, plain *Machine }

func newCaptureLab(t *testing.T) captureLab {
	n := NewNetwork(t)
	l := captureLab{
		cp:    n.Up(t, "cp", "10.9.0.10", "--enable", "nginx,ssh"),
		both:  n.Up(t, "both", "10.9.0.11", "--resolved", "--dns", "10.9.0.10", "--enable", "nginx,postgresql,nftables"),
		plain: n.Up(t, "plain", "10.9.0.12", "--dns", "10.9.0.10", "--gateway", "10.9.0.10", "--enable", "nginx,ssh"),
	}
	for _, m := range []*Machine{l.cp, l.both, l.plain} {
		m.Install(t)
		m.Run(t, "echo "+m.Name+" >/var/www/html/page")
	}
	l.cp.Pipe(answerDNS, "cat >/root/dns.py")
	l.cp.Run(t, `systemd-run --unit dns python3 /root/dns.py 10.9.0.10 10.9.0.10
		systemctl enable --now isthmus-controlplane; isthmus cluster init plant --federation mesh.example.com --gateway 10.9.0.10:15443`)
	l.enroll(t, l.both, "web", "-n shop --service-account web")
	l.enroll(t, l.both, "db", "-n shop --service-account db")
	l.enroll(t, l.plain, "plain", "-n shop --service-account plain")
	l.apply(t, "{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default, namespace: shop}, spec: {mtls: {mode: STRICT}}}")
	l.both.Await(t, `cd /; sudo -u postgres psql -c "create user shop password 'secret'"`)
	return l
}

func (l captureLab) enroll(t *testing.T, m *Machine, name, flags string) {
	t.Helper()
	if result := m.Pipe(l.cp.Run(t, "isthmus machine token create "+flags), "isthmus machine enroll --token - --name "+name); result.Code != 0 {
		t.Fatalf("enroll %s: %s", name, result)
	}
}

func (l captureLab) apply(t *testing.T, objects ...string) {
	t.Helper()
	if result := l.cp.Pipe("---\n"+strings.Join(objects, "\n---\n"), "isthmus apply -f -"); result.Code != 0 {
		t.Fatalf("apply: %s", result)
	}
}

// failsCleanly checks that a command fails with a message, and leaves the machine and the cluster's workloads as they were.
func (l captureLab) failsCleanly(t *testing.T, m *Machine, command, want string) {
	t.Helper()
	// A running sidecar creates and removes these two files by itself.
	transient := regexp.MustCompile(`(?m)^.*/xds\.(journal|cache\.new)\n`)
	state := func() string {
		return transient.ReplaceAllString(m.Run(t, networkState), "") + l.cp.Run(t, "isthmus get workloadentry -A -o name")
	}
	before := state()
	if result := m.Try(command); result.Code == 0 || !strings.Contains(result.Stderr, want) {
		t.Errorf("%s: got %s\nwant an error with %q", command, result, want)
	}
	if after := state(); after != before {
		t.Errorf("%s changed the state from:\n%s\nto:\n%s", command, before, after)
	}
}

func refused(t *testing.T, m *Machine, script string) {
	t.Helper()
	if result := m.Try(script); result.Code == 0 {
		t.Errorf("on %s: %s: succeeded: %s", m.Name, script, result)
	}
}

// TestCapture adds Debian's nginx and PostgreSQL to the mesh, unchanged, and removes them again.
func TestCapture(t *testing.T) {
	l := newCaptureLab(t)
	before := map[*Machine]string{l.both: l.both.Run(t, networkState), l.plain: l.plain.Run(t, networkState)}
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"bad input changes nothing", l.badInput},
		{"a failed start is undone", l.failedStart},
		{"two services share a machine", l.twoServices},
		{"systemd-resolved", l.resolved},
		{"all users, except SSH", l.allUsers},
		{"resolv.conf changes", l.resolvConf},
		{"ingress and external names beside sidecars", l.ingress},
		{"the firewall is reloaded", l.reload},
		{"reboot", l.reboot},
		{"removal", l.removal},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
	for m, want := range before {
		expect(t, m, networkState, want)
	}
}

func (l captureLab) badInput(t *testing.T) {
	m := l.both
	l.failsCleanly(t, m, "isthmus workload add --name x --user www-data", "several enrollments")
	l.failsCleanly(t, m, addWeb+" --user nobody-here", "unknown user nobody-here")
	l.failsCleanly(t, m, addWeb+" --user isthmus-proxy", "runs Isthmus itself")
	l.failsCleanly(t, m, addWeb+" --port tcp:22", "belongs to SSH")
	l.failsCleanly(t, m, "sudo -u www-data "+addWeb, "with sudo")
	l.failsCleanly(t, m, strings.TrimSuffix(addDB, " --loopback"), "add --loopback")
	l.failsCleanly(t, m, "isthmus workload remove web-1", "no sidecar web-1")

	m.Run(t, "systemd-run --unit other socat TCP-LISTEN:15006,reuseaddr,fork /dev/null")
	m.Await(t, "ss -Hltn sport = :15006 | grep .")
	l.failsCleanly(t, m, addWeb+" --port-offset 0", "needs port 15006")
	expect(t, m, addWeb+" --dry-run | grep ^portOffset", "portOffset: 100")
	m.Run(t, "systemctl stop other; "+addDB+" --dry-run | sed -n '/^table/,$p' | nft --check -f -")

	m.Run(t, `nft 'add table ip nat; add chain ip nat in { type nat hook prerouting priority dstnat; }; add rule ip nat in tcp dport 80 redirect to :8080'`)
	l.failsCleanly(t, m, addWeb, "forwards port 80")
	m.Run(t, `cp /etc/nftables.conf /root/; cat >/etc/nftables.conf <<-EOF
		flush ruleset
		table inet filter {
			chain input {
				type filter hook input priority filter; policy drop;
				ct state vmap { established : accept, related : accept, invalid : drop }
				iif lo accept
				meta l4proto ipv6-icmp accept
				tcp dport { 22, 80, 5432, 8000-8100 } accept
			}
		}
		EOF
		systemctl reload nftables`)
	l.failsCleanly(t, m, addWeb, "ct original proto-dst")
	m.Run(t, "sed -i 's/tcp dport/meta l4proto tcp ct original proto-dst/' /etc/nftables.conf; systemctl reload nftables") // it stays on for the other steps
}

func (l captureLab) failedStart(t *testing.T) {
	for unit, want := range map[string]string{"sidecar": "/missing", "capture": "isthmus-capture@web-1.service did not start"} {
		override := map[string]string{"sidecar": "Environment=ISTHMUS_ENVOY=/missing", "capture": "CapabilityBoundingSet="}[unit]
		dir := fmt.Sprintf("/run/systemd/system/isthmus-%s@.service.d", unit)
		l.both.Run(t, fmt.Sprintf(`mkdir %[1]s; printf '[Service]\n%s\n' >%[1]s/broken.conf; systemctl daemon-reload`, dir, override))
		l.failsCleanly(t, l.both, addWeb, want)
		l.both.Run(t, "rm -r "+dir+"; systemctl daemon-reload")
	}
}

func (l captureLab) twoServices(t *testing.T) {
	m := l.both
	m.Run(t, addWeb+` & until test -e /run/isthmus-sidecar/web-1 || ! kill -0 $!; do sleep 0.02; done; kill -KILL $! || true; wait`)
	m.Run(t, addWeb+"; "+addWeb+"; "+addDB)
	l.failsCleanly(t, m, addWeb+" --export", "with other settings")
	l.failsCleanly(t, m, "isthmus workload add --name other --service-account web --user www-data", "already captures user www-data")
	l.failsCleanly(t, m, "isthmus machine leave web", "used by the sidecars web-1")
	l.served(t)

	// Each service has its own identity.
	l.apply(t, `{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: web, namespace: shop}, spec: {selector: {matchLabels: {app: web}},
		action: DENY, rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/web]}}]}]}}`)
	m.Await(t, "sudo -u www-data curl -sS -w '%{http_code}' http://web.shop.svc.cluster.local/page | grep 403")
	expect(t, m, "sudo -u postgres "+fetchWeb, "both")

	m.Run(t, "ip address add fd00::11/64 dev eth0 nodad")
	l.cp.Run(t, "ip address add fd00::10/64 dev eth0 nodad")
	expect(t, m, "sudo -u www-data curl -fsS 'http://[fd00::10]/page'", "cp")
	for _, address := range []string{"10.9.0.11", "[fd00::11]", "10.9.0.11:15006", "10.9.0.11:15106"} {
		refused(t, l.cp, "curl -sS -m 20 http://"+address+"/page")
	}
	refused(t, m, fetchWeb) // root is not captured
	expect(t, m, "find /run/isthmus-sidecar -name svid.sock", "")
}

// served waits until each of the two services reaches the other through the mesh.
func (l captureLab) served(t *testing.T) {
	t.Helper()
	l.both.Await(t, "sudo -u postgres "+fetchWeb+" | grep -x both")
	l.both.Await(t, queryDB+" | grep -x 127.0.0.1")
}

func (l captureLab) resolved(t *testing.T) {
	const lookups = `for user in www-data root; do
		sudo -u $user getent -s resolve ahostsv4 db.shop.svc.cluster.local | grep ^240
		sudo -u $user dig +short db.shop.svc.cluster.local | grep ^240
		sudo -u $user getent -s resolve ahostsv4 outside.example | grep ^10.9.0.10
		sudo -u $user dig +short outside.example | grep -x 10.9.0.10
	done`
	l.both.Run(t, lookups)
	l.both.Run(t, "systemctl stop systemd-resolved; rm -r /run/systemd/resolve/netif; systemctl start systemd-resolved")
	l.both.Await(t, lookups)
	refused(t, l.both, "getent hosts missing.shop.svc.cluster.local")
	refused(t, l.cp, "journalctl -u dns | grep cluster")
}

func (l captureLab) allUsers(t *testing.T) {
	m := l.plain
	m.Run(t, `printf 'Port 22\nPort 2222\n' >/etc/ssh/sshd_config.d/ports.conf; systemctl restart ssh
		systemd-run --unit other-sshd /usr/sbin/sshd -D -p 2200
		systemd-run --unit echo socat TCP-LISTEN:7000,reuseaddr,fork PIPE`)
	m.Await(t, "ss -Hltn sport = :2200 | grep .; ss -Hltn sport = :7000 | grep .")
	l.cp.Run(t, `systemd-run --unit old bash -c 'exec 3<>/dev/tcp/10.9.0.12/7000; while echo x >&3 && read -t 60 -u 3; do echo >>/root/echoes; sleep 0.1; done'`)
	l.cp.Await(t, "test -s /root/echoes")
	m.Run(t, "isthmus workload add --name plain-1 --all-users --service plain --port http:80")
	l.cp.Run(t, "rm /root/echoes")
	l.cp.Await(t, "test -s /root/echoes || ! systemctl is-active old")
	l.cp.Run(t, "systemctl is-active old; systemctl stop old") // a connection from before the sidecar has survived

	m.Await(t, fetchWeb)
	l.both.Await(t, "sudo -u www-data curl -fsS http://plain.shop.svc.cluster.local/page | grep -x plain")
	expect(t, m, "curl -fsS http://outside.example/page", "cp")
	m.Run(t, "systemd-run --unit job isthmus workload run --name job-1 --service job --port http:8000 -- python3 -m http.server 8000 -d /var/www/html")
	m.Await(t, "curl -fsS -m 5 http://job.shop.svc.cluster.local:8000/page") // first, because systemd-resolved caches a missing name
	l.both.Await(t, "sudo -u www-data curl -fsS -m 5 http://job.shop.svc.cluster.local:8000/page")
	l.failsCleanly(t, m, "isthmus workload add --name job-1 --user www-data", "already runs job-1")
	l.failsCleanly(t, m, "isthmus workload run --name plain-1 -- true", "already has a sidecar plain-1")
	expect(t, m, "isthmus workload run --name job-2 -- curl -fsS http://plain.shop.svc.cluster.local/page; systemctl stop job", "plain")
	refused(t, l.cp, "echo x | socat - TCP:10.9.0.12:7000 | grep x")
	l.failsCleanly(t, m, "isthmus workload add --name second --all-users", "already captures all users")

	m.Run(t, "systemctl stop isthmus-sidecar@plain-1")
	refused(t, m, "curl -sS http://10.9.0.10/page")
	refused(t, l.cp, "curl -sS http://10.9.0.12/page")
	m.Run(t, "ssh-keyscan -t ed25519 10.9.0.10 | grep ed25519")
	for _, port := range []string{"22", "2222", "2200"} {
		l.cp.Run(t, "ssh-keyscan -t ed25519 -p "+port+" 10.9.0.12 | grep ed25519")
	}
	m.Run(t, "systemctl start isthmus-sidecar@plain-1")
	m.Await(t, fetchWeb)
}

func (l captureLab) resolvConf(t *testing.T) {
	l.cp.Run(t, "ip address add 10.9.0.53/24 dev eth0; systemd-run --unit dns2 python3 /root/dns.py 10.9.0.53 192.0.2.53")
	l.plain.Await(t, "dig +short @10.9.0.53 web.shop.svc.cluster.local | grep -x 192.0.2.53") // not a server of this machine yet
	l.plain.Run(t, "cp /etc/resolv.conf /root/; echo nameserver 10.9.0.53 >/etc/resolv.new; mv /etc/resolv.new /etc/resolv.conf")
	l.plain.Await(t, "dig +short outside.example | grep -x 192.0.2.53; "+fetchWeb)
	l.plain.Run(t, "cp /root/resolv.conf /etc/")
	l.plain.Await(t, "dig +short outside.example | grep -x 10.9.0.10; "+fetchWeb)
}

// ingress also checks that each Envoy queries its own agent's resolver.
func (l captureLab) ingress(t *testing.T) {
	l.apply(t, `{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: public, namespace: shop},
		spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 8080, name: http, protocol: HTTP}, hosts: ["*"]}]}}`,
		`{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: public, namespace: shop}, spec: {hosts: ["*"], gateways: [public], http: [
		{match: [{headers: {to: {exact: outside}}}], route: [{destination: {host: api.example}}]},
		{match: [{headers: {to: {exact: plain}}}], route: [{destination: {host: plain}}]}, {route: [{destination: {host: web}}]}]}}`,
		`{apiVersion: networking.istio.io/v1, kind: ServiceEntry, metadata: {name: api, namespace: shop},
		spec: {hosts: [api.example], resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}], endpoints: [{address: backend.example}]}}`)
	for _, m := range []*Machine{l.both, l.plain} {
		l.enroll(t, m, "ingress-"+m.Name, "--role ingress")
		for to, want := range map[string]string{"web": "both", "plain": "plain", "outside": "cp"} {
			l.cp.Await(t, fmt.Sprintf("curl -fsS -m 5 -H 'to: %s' http://%s:8080/page | grep -x %s", to, m.Address, want))
		}
	}
	l.both.Run(t, "systemctl stop isthmus-sidecar@web-1") // it has the usual ports
	l.both.Await(t, "vip=$(sudo -u postgres dig +short api.example | grep ^240); sudo -u postgres curl -fsS -m 5 -H 'host: api.example' http://$vip/page | grep -x cp")
	l.both.Run(t, "systemctl start isthmus-sidecar@web-1; isthmus machine leave ingress-both")
	l.plain.Run(t, "isthmus machine leave ingress-plain")
}

func (l captureLab) reload(t *testing.T) {
	const list = "nft list table inet isthmus_sidecar_web-1"
	l.both.Await(t, list+" > /root/table; grep -A4 'set ipv6_open' /root/table | grep elements")
	for _, damage := range []string{"systemctl reload nftables", "nft flush chain inet isthmus_sidecar_web-1 inbound"} {
		l.both.Run(t, damage)
		l.both.Await(t, list+" | diff /root/table -") // the agent opens IPv6 again at its next health check
		l.served(t)
	}
	l.both.Run(t, "systemctl stop isthmus-capture@web-1; nft delete table inet isthmus_sidecar_web-1")
	l.both.Await(t, "curl -sS --unix-socket /run/isthmus-sidecar/web-1/proxy/web-1/agent.sock http://agent/health | grep 'traffic is not captured'")
	l.both.Run(t, "systemctl start isthmus-capture@web-1")
	l.served(t)
}

func (l captureLab) reboot(t *testing.T) {
	l.both.Reboot(t)
	l.plain.Reset(t)
	refused(t, l.cp, "curl -sS http://10.9.0.11/page")
	l.served(t)
	l.plain.Await(t, fetchWeb)
}

func (l captureLab) removal(t *testing.T) {
	expect(t, l.both, "isthmus workload remove web-1", "workload web-1 removed")
	expect(t, l.cp, "curl -fsS http://10.9.0.11/page", "both")
	l.both.Await(t, "sudo -u postgres curl -fsS http://plain.shop.svc.cluster.local/page")
	l.both.Run(t, "echo damaged >>/etc/isthmus/sidecars/db-1.yaml; isthmus workload remove db-1; cp /root/nftables.conf /etc/; systemctl reload nftables")

	l.cp.Run(t, "systemctl stop isthmus-controlplane")
	result := l.plain.Try("isthmus workload remove plain-1")
	_, command, _ := strings.Cut(result.Stderr, "on the control plane, run: ")
	if result.Code != 0 || command == "" {
		t.Fatalf("without the control plane: %s\nwant success and a command for the rest", result)
	}
	l.cp.Run(t, "systemctl start isthmus-controlplane; "+command)
	expect(t, l.cp, "isthmus get workloadentry -n shop -o name | { grep -o '[a-z]*-1' || true; }", "")
}
