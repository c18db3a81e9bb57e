//go:build long

package machines

import (
	"fmt"
	"strings"
	"testing"
)

// hostState prints what `workload run` changes on a machine.
const hostState = `nft list ruleset; ip -o link | cut -d: -f2; ip route; grep . /proc/sys/net/ipv4/conf/*/forwarding; find /run/isthmus-workload -mindepth 1 ! -name lock 2>/dev/null || true`

// peerServer responds with the machine's name and the client's identity.
const peerServer = `import http.server, socket, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = (socket.gethostname() + " " + self.headers.get("x-forwarded-client-cert", "plaintext").split("URI=")[-1]).encode()
        self.send_response(200); self.send_header("content-length", len(body)); self.end_headers(); self.wfile.write(body)
    def log_message(self, *_): pass
http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Handler).serve_forever()
`

// runCluster has a control plane with systemd-resolved, and an enrolled machine with a plain resolv.conf.
type runCluster struct{ control, worker *Machine }

func TestWorkloadRun(t *testing.T) {
	network := NewNetwork(t)
	c := runCluster{network.Up(t, "control", "10.9.0.1", "--resolved"), network.Up(t, "worker", "10.9.0.2", "--dns", "10.9.0.1")}
	before := map[*Machine]string{}
	for _, m := range []*Machine{c.control, c.worker} {
		m.Install(t)
		m.Run(t, "useradd -m -G users alice; echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice")
		m.Run(t, "cat >/srv/peer.py <<'END'\n"+peerServer+"END\nchmod 644 /srv/peer.py")
		before[m] = m.Run(t, hostState)
	}
	c.control.Run(t, `echo '10.9.0.1 control.example.test' >>/etc/hosts; echo DNSStubListenerExtra=10.9.0.1 >>/etc/systemd/resolved.conf
		systemctl restart systemd-resolved; systemctl start isthmus-controlplane
		isthmus cluster init east --federation mesh.test --gateway 10.9.0.1:15443`)
	token := c.control.Run(t, "isthmus machine token create -n shop --service-account web --control-plane control.example.test:15012 -o json | jq -r .token")
	if r := c.worker.Pipe(token, "isthmus machine enroll --token -"); r.Code != 0 {
		t.Fatalf("enroll: %s", r)
	}
	c.worker.Run(t, serveUnit("web", 80, ""))
	c.control.Run(t, serveUnit("api", 8000, "-n shop"))
	t.Run("traffic", c.traffic)
	t.Run("users", c.users)
	t.Run("bad input", c.badInput)
	t.Run("no router", c.noRouter)
	t.Run("recovery", c.recovery)
	t.Run("without sudo", c.withoutSudo)
	t.Run("kill", c.kill)
	c.control.Run(t, "systemctl stop api")
	for m, want := range before {
		expect(t, m, hostState, want)
	}
	expect(t, c.control, "isthmus get workloadentry -n shop -o name", "")
}

// serveUnit starts a service whose process also has a child in another session. Only the main process gets systemd's signals.
func serveUnit(service string, port int, flags string) string {
	return fmt.Sprintf(`systemd-run --collect --unit %[1]s -p KillMode=process isthmus workload run --name %[1]s-1 --service %[1]s --port http:%[2]d %[3]s \
		--user www-data -- sh -c 'setsid sleep infinity & exec python3 /srv/peer.py %[2]d'`, service, port, flags)
}

// inMesh runs a script as a workload.
func inMesh(script string) string {
	return "isthmus workload run -n shop --name client --user alice -- bash -e <<'END'\n" + script + "\nEND"
}

const fetch = "curl -fsS -m 5 --retry 30 --retry-delay 1 --retry-all-errors -w '\\n' "

func (c runCluster) traffic(t *testing.T) {
	const script = fetch + "http://web.shop.svc.cluster.local/; " + fetch + "http://api:8000/"
	const local, enrolled = "spiffe://east.mesh.test/ns/shop/sa/default", "spiffe://east.mesh.test/ns/shop/sa/web"
	expect(t, c.control, inMesh(script), "worker "+local+"\ncontrol "+local)
	expect(t, c.worker, inMesh(script+"; getent ahostsv4 control.example.test | head -1 | cut -d' ' -f1"), "worker "+enrolled+"\ncontrol "+enrolled+"\n10.9.0.1")
	expect(t, c.control, inMesh("dig +short control.example.test; dig +tcp +short control.example.test"), "10.9.0.1\n10.9.0.1")
	// A policy sees the calling machine's address.
	const policy = `echo '{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: by-address, namespace: shop},
  spec: {action: DENY, rules: [{from: [{source: {ipBlocks: [10.9.0.1]}}]}]}}' | isthmus apply -f -`
	c.control.Run(t, policy)
	c.control.Await(t, inMesh(`test "$(curl -s -o /dev/null -w '%{http_code}' http://web/)" = 403`))
	c.control.Run(t, "isthmus delete authorizationpolicy by-address -n shop")

	// The probe reaches the program, not the sidecar's own listener.
	c.worker.Run(t, "systemd-run --collect --unit shy isthmus workload run --name shy-1 --service shy --port http:81 -- python3 -m http.server -b 127.0.0.1 81")
	c.worker.Await(t, "journalctl -u shy | grep 'listens only on 127.0.0.1'")
	c.worker.Run(t, "systemctl stop shy")
}

func (c runCluster) users(t *testing.T) {
	expect(t, c.worker, `su alice -c "sudo isthmus workload run --name client -- sh -c 'id -un; id -Gn; echo \$HOME; grep CapEff /proc/self/status'"`,
		"alice\nalice users\n/home/alice\nCapEff:\t0000000000000000")
	expect(t, c.worker, `for p in $(pgrep -u isthmus-proxy); do grep -h -e CapEff -e CapBnd /proc/$p/status; done | cut -f2 | uniq -c | xargs`, "4 0000000000000000")
	for _, m := range []*Machine{c.control, c.worker} {
		// The sockets that are omitted authenticate their clients.
		const secrets = `find /var/lib/isthmus /var/lib/isthmus-machine /run/isthmus /run/isthmus-workload \( -type f -o -type s \) ! -path "/run/isthmus/workload.sock" ! -name federation.sock ! -name gateway.sock 2>/dev/null || true`
		paths := m.Run(t, secrets)
		if !strings.Contains(paths, "/keys/") || m == c.control && !strings.Contains(paths, "admin.sock") {
			t.Fatalf("on %s, found no keys or no admin socket in:\n%s", m.Name, paths)
		}
		expect(t, m, inMesh(`own=$(dirname ${SPIFFE_ENDPOINT_SOCKET#unix://})
			for p in `+strings.Join(strings.Fields(paths), " ")+` $own/keys $own/proxy $own/*.sock; do
				if { : <$p || socat -u /dev/null UNIX:$p; } 2>/dev/null; then echo ${p#$own/}; fi
			done`), "svid.sock")
	}
	if r := c.worker.Try("isthmus workload run --name client -- true"); r.Code != 0 || !strings.Contains(r.Stderr, "runs as root") {
		t.Errorf("as root: got %s\nwant a warning", r)
	}
}

func (c runCluster) badInput(t *testing.T) {
	for flags, want := range map[string]string{
		"--name web-1": "already running on this machine",
		"--name web-2 --service web --port http:80": "port 80 is already in use",
		"--name web-2 --service web":                "port 80 is already in use",
		"--name api-1":                              "api-1",
		"--name a -n bank":                          "no enrollment with role sidecar, namespace bank",
		"--name a --user nobody-here":               "unknown user",
		"--name a --user isthmus-proxy":             "the sidecar's user",
	} {
		if r := c.worker.Try("isthmus workload run " + flags + " -- echo ran"); r.Code == 0 || r.Stdout != "" || !strings.Contains(r.Stderr, want) {
			t.Errorf("%s: got %s\nwant an error with %q", flags, r, want)
		}
	}
	expect(t, c.control, "isthmus get workloadentry -n shop -o json | jq -r '.items[].metadata.name'", "api-1\nweb-1")
	c.worker.Run(t, "nft 'add table inet wall; add chain inet wall forward { type filter hook forward priority 0; policy drop; }'")
	defer c.worker.Run(t, "nft delete table inet wall")
	_, fix, found := strings.Cut(c.worker.Try(inMesh("true")).Stderr, "configuration: ")
	if !found {
		t.Fatal("no warning about a forward chain that drops")
	}
	c.worker.Run(t, fix)
	if r := c.worker.Try(inMesh(fetch + "http://api:8000/")); r.Code != 0 || strings.Contains(r.Stderr, "warning") {
		t.Errorf("after %s: %s", fix, r)
	}
}

// noRouter puts a network behind the worker, which only real forwarding makes reachable.
func (c runCluster) noRouter(t *testing.T) {
	c.worker.Run(t, `ip netns add behind; ip link add lan type veth peer eth0 netns behind; ip addr add 10.8.0.1/24 dev lan; ip link set lan up
		ip -n behind addr add 10.8.0.2/24 dev eth0; ip -n behind link set eth0 up; ip -n behind route add default via 10.8.0.1`)
	defer c.worker.Run(t, "ip link del lan; ip netns del behind")
	c.control.Run(t, "ip route add 10.8.0.0/24 via 10.9.0.2")
	defer c.control.Run(t, "ip route del 10.8.0.0/24")
	c.worker.Await(t, "grep 1 /proc/sys/net/ipv4/conf/lan/forwarding")
	const timedOut, refused = "28", "7"
	const connect = "curl -s -m 2 http://10.8.0.2:9/ || echo $?"
	expect(t, c.control, connect, timedOut)
	expect(t, c.worker, connect, refused)
}

func (c runCluster) recovery(t *testing.T) {
	c.worker.Run(t, "nft flush ruleset")
	c.control.Run(t, inMesh(fetch+"http://web/"))
	c.worker.Run(t, `kill -9 "$(pgrep -P "$(systemctl show -P MainPID web)" -u isthmus-proxy)"`)
	c.worker.Await(t, "journalctl -u web | grep 'restarting the sidecar'")
	c.control.Run(t, inMesh(fetch+"http://web/"))

	c.control.Run(t, "systemctl stop isthmus-controlplane")
	if r := c.worker.Try("isthmus --timeout 1s workload run --name early -- true"); r.Code != 69 {
		t.Errorf("without a control plane: got %s\nwant exit code 69", r)
	}
	c.worker.Run(t, "systemd-run --collect --unit early isthmus --timeout 5m workload run --name early -- touch /run/early")
	c.control.Run(t, "systemctl start isthmus-controlplane")
	c.worker.Await(t, "test -e /run/early && ! systemctl is-active early")
}

func (c runCluster) withoutSudo(t *testing.T) {
	if r := c.worker.Try("su alice -c 'isthmus workload run --name a -- true'"); r.Code == 0 || !strings.Contains(r.Stderr, "sudo") {
		t.Errorf("with an enrollment: got %s\nwant a hint to use sudo", r)
	}
	expect(t, c.worker, `su - alice <<'END'
		isthmus-controlplane --dir data --run run >log 2>&1 & control=$!
		export ISTHMUS_ADMIN=run/admin.sock
		until isthmus cluster init own --federation own.test --gateway 10.9.0.2:15443 >/dev/null 2>&1; do kill -0 $control || exit 1; sleep 0.2; done
		isthmus workload run --name own-1 --service own --port http:8001 -- python3 /srv/peer.py 8001 & server=$!
		isthmus workload run --name client -- sh -c "`+fetch+`http://own:8001/; dig +short control.example.test; grep CapEff /proc/self/status; exit 7" </dev/null
		echo $?; kill $server; wait $server; echo $?; kill $control; wait
END`, "worker spiffe://own.own.test/ns/default/sa/default\n10.9.0.1\nCapEff:\t0000000000000000\n7\n143")
}

func (c runCluster) kill(t *testing.T) {
	const gone = "! pgrep -u www-data,isthmus-proxy && ! pgrep -f '^isthmus-workload-watchdog'"
	const registered = "isthmus get workloadentry -n shop -o json | jq -r '.items[].metadata.name'"
	c.worker.Run(t, "systemctl kill --kill-whom main -s KILL web")
	c.worker.Await(t, gone)
	expect(t, c.control, registered, "api-1")

	// If the watchdog is killed too, the next run cleans up.
	c.worker.Run(t, serveUnit("web", 80, ""))
	c.control.Run(t, inMesh(fetch+"http://web/"))
	c.worker.Run(t, `kill -9 "$(pgrep -P "$(systemctl show -P MainPID web)" -u root)"; kill -9 $(cat /sys/fs/cgroup/system.slice/web.service/cgroup.procs) || true`)
	c.worker.Await(t, gone)
	expect(t, c.control, registered, "api-1\nweb-1")
	c.worker.Run(t, inMesh("true"))
}
