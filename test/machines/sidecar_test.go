//go:build long

package machines

import (
	"strings"
	"testing"
)

const (
	webFile    = "/etc/isthmus/sidecars/web-1.yaml"
	restartWeb = "systemctl restart isthmus-capture@web-1 isthmus-sidecar@web-1"
	callWeb    = "sudo -u nobody " + fetchWeb
	// slowServer responds on port 8000 once the file /tmp/go exists, and creates /tmp/arrived before that.
	slowServer = `import http.server as h, os, time
class Slow(h.BaseHTTPRequestHandler):
    def do_GET(self):
        open("/tmp/arrived", "w").close()
        while not os.path.exists("/tmp/go"): time.sleep(0.05)
        self.send_response(200); self.send_header("content-length", "4"); self.end_headers(); self.wfile.write(b"done")
h.ThreadingHTTPServer(("", 8000), Slow).serve_forever()
`
)

// sidecarLab is a control plane with a client, and nginx with a sidecar.
type sidecarLab struct{ cp, web *Machine }

// TestSidecarLifecycle restarts, damages and firewalls the sidecar of a STRICT service.
func TestSidecarLifecycle(t *testing.T) {
	n := NewNetwork(t)
	l := sidecarLab{cp: n.Up(t, "cp", "10.9.0.10"), web: n.Up(t, "web", "10.9.0.11", "--enable", "nginx")}
	l.cp.Install(t)
	l.web.Install(t)
	l.cp.Run(t, `systemctl enable --now isthmus-controlplane
		isthmus cluster init plant --federation mesh.example.com --gateway 10.9.0.10:15443`)
	for _, m := range []*Machine{l.cp, l.web} {
		captureLab{cp: l.cp}.enroll(t, m, m.Name, "-n shop --service-account "+m.Name)
	}
	l.cp.Run(t, "isthmus workload add --name client --user nobody")
	l.web.Pipe(slowServer, "cat >/root/slow.py")
	l.web.Run(t, "echo web >/var/www/html/page; systemd-run --unit slow python3 /root/slow.py")
	t.Run("plaintext clients are warned about", l.plaintext)
	l.cp.Await(t, callWeb)
	t.Run("a restart serves while it waits, and a stop withdraws", l.restart)
	t.Run("a later firewall rule is reported", l.firewall)
	t.Run("a broken file keeps the service closed", l.brokenFile)
}

func (l sidecarLab) plaintext(t *testing.T) {
	lab := captureLab{cp: l.cp}
	lab.apply(t, `{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: web, namespace: shop},
		spec: {selector: {matchLabels: {app: web}}, mtls: {mode: STRICT}, portLevelMtls: {"8000": {mode: PERMISSIVE}}}}`)
	l.web.Await(t, "ss -Hltn sport = :8000 | grep .")
	result := l.web.Try("isthmus workload add --name web-1 --user www-data --service web --port http:80 --port http-slow:8000 --drain 40s")
	if result.Code != 0 || !strings.Contains(result.Stderr, "connect to port 80, because its mTLS mode is STRICT") {
		t.Fatalf("got %s\nwant a warning about port 80 only", result)
	}
}

func (l sidecarLab) restart(t *testing.T) {
	const health = "curl -sS --unix-socket /run/isthmus-sidecar/web-1/proxy/web-1/agent.sock http://agent/health"
	for _, verb := range []string{"restart", "stop"} {
		l.cp.Await(t, callWeb)
		l.web.Run(t, "rm -f /tmp/go /tmp/arrived")
		l.cp.Run(t, "rm -f /tmp/slow; systemd-run --uid nobody curl -sS -o /tmp/slow http://web.shop.svc.cluster.local:8000/")
		l.web.Await(t, "test -e /tmp/arrived")
		l.web.Run(t, "systemctl --no-block "+verb+" isthmus-sidecar@web-1")
		if verb == "restart" {
			l.web.Await(t, "journalctl -u isthmus-sidecar@web-1 | grep 'restarting as soon as'")
			l.web.Run(t, health+" | jq -e .ready")
			expect(t, l.cp, callWeb, "web")
		} else {
			l.web.Await(t, health+" | grep draining")
		}
		l.web.Run(t, "touch /tmp/go")
		expect(t, l.cp, "for _ in $(seq 300); do test -s /tmp/slow || sleep 0.1; done; cat /tmp/slow", "done")
		l.web.Await(t, "! systemctl list-jobs | grep isthmus-sidecar")
	}
	l.web.Run(t, "systemctl start isthmus-sidecar@web-1")
}

func (l sidecarLab) firewall(t *testing.T) {
	const status = "systemctl show --value -p StatusText isthmus-capture@web-1"
	l.web.Run(t, `nft 'add table inet site; add chain inet site out { type filter hook output priority 0; }
		add rule inet site out meta skuid 30-40 ip daddr { 10.9.0.64/27, 10.9.0.200 } reject'`)
	l.web.Await(t, status+" | grep 'table inet site'")
	const want = "--exclude-outbound-range 10.9.0.64/27 --exclude-outbound-range 10.9.0.200/32"
	l.web.Run(t, "isthmus workload validate web-1 2>&1 | grep -e '"+want+"'")
	l.web.Run(t, `sed -i 's,^excludeOutboundRanges:.*,excludeOutboundRanges: [10.9.0.64/27\, 10.9.0.200/32],' `+webFile+"; "+restartWeb)
	expect(t, l.web, "isthmus workload validate web-1 2>&1", webFile+" is valid")
}

func (l sidecarLab) brokenFile(t *testing.T) {
	closed := func() {
		t.Helper()
		refused(t, l.cp, "curl -sS -m 20 http://10.9.0.11/page")
		l.cp.Await(t, callWeb)
	}
	l.web.Run(t, "sed -i 's/^drain:.*/drain: 30/' "+webFile)
	if result := l.web.Try("isthmus workload validate web-1"); result.Code == 0 || !strings.Contains(result.Stderr, "like this: 30s") {
		t.Errorf("validate: got %s\nwant the fix", result)
	}
	for _, damage := range []string{"true", "chmod 0 " + webFile} {
		l.web.Run(t, damage+"; systemctl stop isthmus-capture@web-1; nft flush ruleset; "+restartWeb)
		closed()
	}
	l.web.Run(t, "rm "+webFile)
	l.web.Reboot(t)
	closed()
	l.web.Run(t, "systemctl status isthmus-capture@web-1 | grep 'Status:.*no such file'")
	expect(t, l.web, "isthmus workload remove web-1 2>&1; nft list tables; ls /var/lib/isthmus-capture", "workload web-1 removed")
}
