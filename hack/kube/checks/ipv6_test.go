//go:build named

package checks

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"isthmus.dev/isthmus/hack/kube/plan"
)

// joinThenPause is the command run_pages for a test that takes over after the join page.
const joinThenPause = "#!/bin/bash\n[ \"$1\" = tasks/clusters.md ] || { echo >&3; exec cat <&4; }\n" + runPages

// shopSide is the namespace shop under STRICT in one of two federated clusters. It has the echo servers web-0 and web-1 behind the
// headless Service web, and the Deployment caller, all with sidecars.
type shopSide struct {
	mcsNamespace
	member        string // its name in the federation
	meshed, plain mcsClient
}

func newShopSide(t *testing.T, c *cluster, member string) shopSide {
	n := mcsNamespace{c, "shop"}
	n.apply(t, n.ns, strictShop)
	n.startServer(t, "web-0", "web", injectOn)
	n.startServer(t, "web-1", "web", injectOn)
	n.deployEcho(t, "caller", "client", injectOn)
	n.exportService(t, "web", strings.Replace(headlessSpec, "app: db", "app: web", 1))
	n.exportService(t, member, "selector: {pod: web-0}, "+echoPorts)
	return shopSide{n, member, n.startClient(t, "tools", injectOn), n.startClient(t, "plain", injectOff)}
}

// identity is that of the side's pods.
func (s shopSide) identity() string {
	return "spiffe://" + s.member + ".mesh.example.com/ns/shop/sa/default"
}

// TestIPv6 runs the install and join pages on an IPv4 and an IPv6 cluster, in either order. Before the pages uninstall, it uses
// the mesh across the families, and inside the IPv6 cluster.
func TestIPv6(t *testing.T) {
	flags := meetingPoint(clusters[0], clusters[1])
	if flags == nil {
		t.Fatal("this test needs the flag -families ipv4,ipv6; run make test-kube-ipv6")
	}
	command, _ := pageCommand(t, "install.md", joinThenPause)
	// The annotation belongs to the platform's values, which the page leaves to its reader.
	command.Args[2] = fmt.Sprintf(`isthmus() { [ "$1" != install ] || set -- "$@" %s '%s'; command isthmus "$@"; }; `, flags[0], flags[1]) +
		command.Args[2]
	useDuringPage(t, command, func(t *testing.T) {
		east, west := newShopSide(t, clusters[0], "east"), newShopSide(t, clusters[1], "west")
		for _, s := range []shopSide{east, west} {
			s.run(t, "wait", "pods", "--all", "--for=condition=Ready", "--timeout", "5m")
		}
		four, six := east, west
		if east.family() == plan.IPv6 {
			four, six = west, east
		}
		for _, test := range []struct {
			name string
			run  func(t *testing.T, from, to shopSide)
		}{
			{"programs", crossWithPrograms}, {"canary", crossWithCanary}, {"failover", crossOnFailover},
			{"headless", crossToEachPod}, {"without sidecars", crossWithoutSidecars},
		} {
			t.Run(test.name+" to IPv6", func(t *testing.T) { test.run(t, four, six) })
			t.Run(test.name+" to IPv4", func(t *testing.T) { test.run(t, six, four) })
		}
		t.Run("strict", six.deniesPlaintext)
		t.Run("no plaintext", func(t *testing.T) { six.sendsNoPlaintext(t, four) })
		t.Run("client address", six.hidesLoopback)
		t.Run("ipBlocks", func(t *testing.T) { six.authorizesByAddress(t, 0) })
		t.Run("registry only", six.limitsEgress)
		t.Run("probes", six.passesProbes)
		t.Run("metrics", func(t *testing.T) { six.countsRequests(t, four) })
		t.Run("preserve-source", six.rejectsPreserveSource)
		six.isthmus(t, "", "upgrade", "--set", "cni.enabled=true,ingress.enabled=true,ingress.replicas=1,ingress.minReadySeconds=0")
		t.Run("ingress", func(t *testing.T) { six.servesIngress(t, four) })
		t.Run("CNI plugin", six.redirectsByCNI)
		t.Run("root rotation", func(t *testing.T) { rotateUnderLoad(t, east, west) })
		t.Run("check", func(t *testing.T) {
			for _, s := range []shopSide{east, west} {
				eventually(t, "check of "+s.member, func() error {
					out, err := s.tryIsthmus(t, "", "check")
					return unless(err == nil, "%v\n%s", err, out)
				})
			}
		})
		t.Run("block", func(t *testing.T) { // only a member that remains closes sessions in its own sidecars
			defer west.isthmus(t, "", "cluster", "unblock", "east")
			closesSessions(t, west, east, "block", "east")
		})
		t.Run("eviction", func(t *testing.T) { closesSessions(t, east, west, "evict", "west", "--yes") })
	})
}

// crossWithPrograms uses nginx and PostgreSQL. In the IPv6 cluster, nginx has no IPv4 socket.
func crossWithPrograms(t *testing.T, from, to shopSide) {
	for _, p := range programs {
		if p.name == "redis" {
			continue
		}
		name := p.name + "-" + to.member
		to.apply(t, to.ns, restrictedProgram, "PROGRAM", name, "COMMAND", quote(t, to.listening(p.server)))
		to.exportService(t, name, fmt.Sprintf("selector: {app: %s}, ports: [{port: %d}]", name, p.port))
		defer to.run(t, "delete", "deployment", name, "--wait=false")
		client := "PGUSER=nobody " + strings.ReplaceAll(p.client, "HOST", from.host(name))
		from.awaitOutput(t, "caller", client, strings.Replace(p.reply, "east", from.member, 1))
	}
	const local = ` -c "select inet_client_addr() in ('::1', '127.0.0.1')"` // the default pg_hba.conf trusts these
	from.awaitOutput(t, "caller", psql(from.host("postgres-"+to.member))+local, "f")
}

const canaryRoute = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: APEX, namespace: NS}
spec:
  hosts: [APEX]
  http: [{route: [{destination: {host: APEX-primary}, weight: 100}, {destination: {host: APEX-canary}, weight: 0}]}]
`

// crossWithCanary shifts the weights of the exporter's route, which the other cluster follows.
func crossWithCanary(t *testing.T, from, to shopSide) {
	apex := "app-" + to.member
	for suffix, selector := range map[string]string{"": "app: web", "-primary": "pod: web-0", "-canary": "pod: web-1"} {
		to.exportService(t, apex+suffix, "selector: {"+selector+"}, ports: [{name: http, port: 80, targetPort: 8080}]")
	}
	to.apply(t, to.ns, canaryRoute, "APEX", apex)
	defer to.run(t, "delete", "virtualservices.networking.istio.io", apex)
	call := httpTo(from.host(apex), 80)
	from.meshed.reaches(t, call, 20, to.mcsNamespace, "web-0")
	defer noneFailed(t, map[string]func() load{apex: from.load(t, "caller", "POST", "http://"+from.host(apex)+"/", 20)})
	to.isthmus(t, "", "route", "set-weight", apex, "-n", to.ns, apex+"-primary=50,"+apex+"-canary=50")
	from.meshed.servedBy(t, call, 20, func(servers []string) error { return equal("the number of servers", len(servers), "2") })
	to.isthmus(t, "", "route", "set-weight", apex, "-n", to.ns, apex+"-primary=0,"+apex+"-canary=100")
	from.meshed.reaches(t, call, 20, to.mcsNamespace, "web-1")
}

// crossOnFailover loses the only local pod of a service, and gets it back.
func crossOnFailover(t *testing.T, from, to shopSide) {
	name := "near-" + from.member
	from.exportService(t, name, "selector: {app: near}, "+echoPorts)
	to.exportService(t, name, "selector: {pod: web-0}, "+echoPorts)
	from.imports(t, name, hasClusters("east", "west"))
	servedBy := func(s shopSide, pod string) {
		from.meshed.reaches(t, httpTo(from.host(name), 80), 10, s.mcsNamespace, pod)
		from.meshed.reaches(t, tcpTo(from.host(name), 7000), 10, s.mcsNamespace, pod)
	}
	from.startServer(t, "near", "near", injectOn)
	defer from.run(t, "delete", "pod", "near", "--ignore-not-found")
	servedBy(from, "near")
	defer noneFailed(t, map[string]func() load{name: from.load(t, "caller", "GET", "http://"+from.host(name)+"/", 20)})
	from.run(t, "delete", "pod", "near", "--grace-period=5")
	servedBy(to, "web-0")
	from.startServer(t, "near", "near", injectOn)
	servedBy(from, "near")
}

func crossToEachPod(t *testing.T, from, to shopSide) {
	for _, pod := range []string{"web-0", "web-1"} {
		host := from.host(pod + "." + to.member + ".web")
		from.meshed.reaches(t, httpTo(host, 8080), 6, to.mcsNamespace, pod)
		from.meshed.reaches(t, tcpTo(host, 7000), 6, to.mcsNamespace, pod)
		from.meshed.outputs(t, httpTo(host, 8080), from.identity())
	}
	from.meshed.until(t, "dig +short "+from.host("web")+" "+from.record(), func(out string) error {
		return equal("the number of both clusters' pods", len(strings.Fields(out)), "4")
	})
}

// crossWithoutSidecars passes both edge proxies. A client without a sidecar also reaches a server with one.
func crossWithoutSidecars(t *testing.T, from, to shopSide) {
	withoutSidecars(t, from.cluster, to.cluster)
	name := "open-" + to.member
	to.service(t, name, "selector: {pod: web-0}, "+echoPorts)
	to.export(t, name, `isthmus.dev/require-sidecar: "false"`, "")
	from.plain.reaches(t, httpTo(from.host(name), 80), 3, to.mcsNamespace, "web-0")
}

func rotateUnderLoad(t *testing.T, east, west shopSide) {
	loads := map[string]func() load{}
	for _, pair := range [][2]shopSide{{east, west}, {west, east}} {
		from, to := pair[0], pair[1]
		from.awaitOutput(t, "caller", httpTo(from.host(to.member), 80), from.identity())
		loads["to "+to.member] = from.load(t, "caller", "POST", "http://"+from.host(to.member)+"/", 20)
	}
	east.isthmus(t, "", "trust", "rotate", "--soak", "1s", "--timeout", "3m")
	noneFailed(t, loads)
	east.meshed.reaches(t, tcpTo(east.host("west"), 7000), 3, west.mcsNamespace, "web-0")
	west.meshed.reaches(t, tcpTo(west.host("east"), 7000), 3, east.mcsNamespace, "web-0")
}

// closesSessions runs a cluster command, which must close the sessions with the other side in both directions, and no local one.
func closesSessions(t *testing.T, in, other shopSide, args ...string) {
	outbound := holdOpenTo(t, in.cluster, other.cluster, other.member, args[0]+"-outbound")
	inbound := holdOpenTo(t, other.cluster, in.cluster, in.member, args[0]+"-inbound")
	local := holdOpenTo(t, in.cluster, in.cluster, in.member, args[0]+"-local")
	if closed := outbound.closed(t); len(closed) > 0 {
		t.Fatalf("before %s: %v", args[0], closed)
	}
	revokes(t, in.cluster, inbound, local, append([]string{"cluster"}, args...)...)
	eventually(t, "both outbound connections are closed", func() error { return equal("their number", len(outbound.closed(t)), "2") })
}

func (s shopSide) deniesPlaintext(t *testing.T) {
	for _, host := range []string{"web-0.web", s.started(t, "web-0").Status.PodIP} {
		for _, call := range []string{httpTo(host, 8080), tcpTo(host, 7000)} {
			s.meshed.reaches(t, call, 2, s.mcsNamespace, "web-0")
			s.plain.cannotReach(t, call)
		}
	}
	s.plain.cannotReach(t, httpTo(s.member, 80))
}

// echoedBy is a shell command that sends the line "secret" to an echo server's TCP port, and prints the response.
func echoedBy(host string) string { return "(echo secret; sleep 0.3) | nc -N -w 3 " + host + " 7000" }

// sendsNoPlaintext captures the packets of web-0 on its node. The request of a pod without a sidecar shows that the capture works.
func (s shopSide) sendsNoPlaintext(t *testing.T, other shopSide) {
	server := s.started(t, "web-0")
	send := func(c mcsClient, host string) {
		c.outputs(t, httpTo(host, 8080)+"secret", "/secret")
		c.outputs(t, echoedBy(host), "secret\n")
	}
	s.exportService(t, "captured", "selector: {pod: web-0}, ports: [{name: http, port: 8080}, {name: tcp, port: 7000}]")
	eventually(t, "a capture of all requests", func() error {
		line := `timeout 12 socat -u INTERFACE:$(ip route get ` + server.Status.PodIP + ` | sed -n 's/.* dev \([^ ]*\).*/\1/p') -`
		capture := make(chan string, 1)
		go func() {
			packets, _ := kubelab("exec", "--name", s.lab, s.Name+"/"+server.Spec.NodeName, "--", "sh", "-c", line) // it ends by its timeout
			capture <- packets
		}()
		control := func(name string) { s.plain.outputs(t, "sleep 1; "+httpTo(server.Status.PodIP, 8080)+name+"; true", "") }
		control("first-control")
		for _, host := range []string{"captured", s.host("captured"), "web-0.web", server.Status.PodIP} {
			send(s.meshed, host)
		}
		send(other.meshed, s.host("captured"))
		send(other.meshed, s.host("web-0."+s.member+".web"))
		control("last-control")
		packets := <-capture
		if strings.Contains(packets, "secret") {
			t.Fatal("the capture contains plaintext of a meshed pod")
		}
		return unless(strings.Contains(packets, "/first-control") && strings.Contains(packets, "/last-control"), "it missed a control")
	})
}

// hidesLoopback checks the client address that an application sees, because many trust ::1 and 127.0.0.1.
func (s shopSide) hidesLoopback(t *testing.T) {
	for _, call := range []string{httpTo(s.member, 80), tcpTo(s.member, 7000), httpTo("web-0.web", 8080), tcpTo("web-0.web", 7000)} {
		s.meshed.until(t, call, func(out string) error {
			trusted := strings.Contains(out, `"peer":"[::1]:`) || strings.Contains(out, `"peer":"127.0.0.1:`)
			return errors.Join(wants(out, nil, `"peer":"`), unless(!trusted, "the client looks local"))
		})
	}
}

const addressPolicy = `
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: addresses, namespace: NS}
spec: {selector: {matchLabels: {pod: web-1}}, action: ACTION, rules: [{from: [{source: {ipBlocks: ["BLOCK"]}}]}]}
`

// authorizesByAddress allows one client's address, and then denies it. nth selects one of each pod's addresses.
func (s shopSide) authorizesByAddress(t *testing.T, nth int) {
	client := netip.MustParseAddr(s.started(t, s.meshed.pod).Status.PodIPs[nth].IP)
	server := s.started(t, "web-1").Status.PodIPs[nth].IP
	defer s.run(t, "delete", "authorizationpolicy", "addresses", "--ignore-not-found")
	s.apply(t, s.ns, addressPolicy, "ACTION", "DENY", "BLOCK", "192.0.2.0/24")
	s.cluster.reports(t, "analyze -A", "ISM0248")
	if nth > 0 {
		s.cluster.reports(t, "check --no-canary", "policy-families:")
	}
	for _, test := range []struct {
		action  string
		block   netip.Prefix
		allowed bool
	}{
		{"ALLOW", netip.PrefixFrom(client.Next(), 128), false},
		{"ALLOW", netip.PrefixFrom(client, 128), true},
		{"DENY", netip.PrefixFrom(client, 64).Masked(), false},
		{"DENY", netip.PrefixFrom(client.Next(), 128), true},
	} {
		s.apply(t, s.ns, addressPolicy, "ACTION", test.action, "BLOCK", test.block.String())
		if test.allowed {
			s.meshed.reaches(t, httpTo(server, 8080), 3, s.mcsNamespace, "web-1")
		} else {
			s.meshed.outputs(t, httpTo(server, 8080)+" 2>&1; true", "error: 403")
		}
		// The server's greeting can reach a client that is denied by its address, but no byte of the client reaches the server.
		s.meshed.until(t, echoedBy(server)+"; true", func(out string) error {
			return equal("whether the server has echoed", strings.Contains(out, "secret"), fmt.Sprint(test.allowed))
		})
	}
}

const registryOnly = `
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: default, namespace: NS}
spec: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
`

const externalEntry = `
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: external, namespace: NS}
spec: {SPEC}
`

// externalZone gives both.example.org an address of each family, and any other name only the IPv6 one.
const externalZone = `example.org {
    template IN A both.example.org {
        answer "{{ .Name }} 5 IN A %s"
    }
    template IN AAAA {
        answer "{{ .Name }} 5 IN AAAA %s"
    }
    template ANY ANY
}
`

// serveOnLink runs an echo server on the link until the test ends, and returns its addresses.
func serveOnLink(t *testing.T) (ipv4, ipv6 string) {
	status, err := labStatus()
	makeImage(t, "echo")
	server := exec.Command(os.Getenv("KUBELAB"), "exec", "--name", labName, "link", "--", filepath.Join(imageWork(t), "echo"))
	server.Env, server.SysProcAttr = append(os.Environ(), "POD=external"), &syscall.SysProcAttr{Setpgid: true}
	if err := errors.Join(err, server.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = syscall.Kill(-server.Process.Pid, syscall.SIGKILL), server.Wait() })
	return netip.MustParsePrefix(status.Link).Addr().Next().String(), netip.MustParsePrefix(status.Link6).Addr().Next().String()
}

// limitsEgress calls a host outside the clusters, and with IPv4 egress also its IPv4 address.
func (s shopSide) limitsEgress(t *testing.T) {
	ipv4, ipv6 := serveOnLink(t)
	s.serveZone(t, fmt.Sprintf(externalZone, ipv4, ipv6))
	reaches := func(t *testing.T, host string) {
		s.meshed.outputs(t, httpTo(host, 8080), `"pod":"external"`)
		s.meshed.outputs(t, tcpTo(host, 7000), `"pod":"external"`)
	}
	blocked := func(t *testing.T, host string) {
		s.meshed.cannotReach(t, httpTo(host, 8080))
		s.meshed.cannotReach(t, tcpTo(host, 7000))
	}
	type entry struct{ name, host, spec string }
	const named, endpoint = "hosts: [external.example.com], ", "resolution: STATIC, endpoints: "
	direct, entries := []string{ipv6, "aaaa.example.org"}, []entry{
		{"address", ipv6, named + `addresses: ["` + ipv6 + `"]`},
		{"range", ipv6, named + `addresses: ["` + ipv6 + `/128", "2001:db8::/64"]`},
		{"virtual address", "2001:db8::7", named + `addresses: ["2001:db8::7"], ` + endpoint + `[{address: "` + ipv6 + `"}]`},
		{"endpoint", "external.example.com", named + endpoint + `[{address: "` + ipv6 + `"}]`},
		{"AAAA record", "aaaa.example.org", "hosts: [aaaa.example.org], resolution: DNS"},
		{"both records", "both.example.org", "hosts: [both.example.org], resolution: DNS"},
	}
	if s.Stack == plan.IPv6Egress {
		direct, entries = append(direct, ipv4), append(entries, entry{"IPv4 address", ipv4, named + "addresses: [" + ipv4 + "]"})
	}
	for _, host := range direct {
		reaches(t, host)
	}
	s.apply(t, s.ns, registryOnly)
	defer s.run(t, "delete", "sidecar", "default")
	for _, host := range direct {
		blocked(t, host)
	}
	for _, e := range entries {
		t.Run(e.name, func(t *testing.T) {
			blocked(t, e.host)
			s.apply(t, s.ns, externalEntry, "SPEC", e.spec+", ports: [{name: http, number: 8080}, {name: tcp, number: 7000}]")
			defer s.run(t, "delete", "serviceentry", "external")
			reaches(t, e.host)
		})
	}
	t.Run("wildcard", func(t *testing.T) {
		blocked(t, "any.example.org")
		s.apply(t, s.ns, externalEntry, "SPEC", `hosts: ["*.example.org"], ports: [{name: http, number: 8080}]`)
		defer s.run(t, "delete", "serviceentry", "external")
		s.meshed.outputs(t, httpTo("any.example.org", 8080), `"pod":"external"`)
	})
}

// probedPod has a server that listens only on the pod's address. Nothing listens on the port of the last container's probe.
const probedPod = `
apiVersion: v1
kind: Pod
metadata: {name: probed, namespace: NS}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: echo
    image: isthmus.local/echo:1
    startupProbe: {grpc: {port: 9090}, periodSeconds: 1, failureThreshold: 60}
    readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}
  - name: bound
    image: isthmus.local/tools:1
    env: [{name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]
    command: [socat, "TCP6-LISTEN:7001,bind=[$(IP)],fork", "EXEC:true"]
    readinessProbe: {tcpSocket: {port: 7001}, periodSeconds: 1}
  - {name: closed, image: "isthmus.local/tools:1", command: [sleep, infinity], readinessProbe: {tcpSocket: {port: 7002}, periodSeconds: 1}}
`

func (s shopSide) passesProbes(t *testing.T) {
	s.apply(t, s.ns, probedPod)
	defer s.run(t, "delete", "pod", "probed")
	eventually(t, "the probes", func() error {
		failed := s.run(t, "get", "events", "--field-selector", "reason=Unhealthy,involvedObject.fieldPath=spec.containers{closed}", "-o", "name")
		ready := s.run(t, "get", "pod", "probed", "-o", "jsonpath={range .status.containerStatuses[*]}{.name}={.ready} {end}")
		return errors.Join(equal("readiness", ready, "bound=true closed=false echo=true "), unless(failed != "", "no probe has failed"))
	})
}

// countsRequests reads a sidecar's metrics at its pod's address, as Prometheus does, and those that the control plane collects.
func (s shopSide) countsRequests(t *testing.T, other shopSide) {
	const sent = 7
	s.exportService(t, "counted", "selector: {pod: web-1}, "+echoPorts)
	other.meshed.reaches(t, tcpTo(s.host("counted"), 7000), 3, s.mcsNamespace, "web-1")
	label := `source_cluster="` + other.member + `"`
	other.meshed.reaches(t, httpTo(s.host("counted"), 80), sent, s.mcsNamespace, "web-1")
	eventually(t, "the server's sidecar has counted", func() error {
		got := s.requests(t, "pod=web-1", label)
		return unless(got >= sent, "%v requests with %s, want at least %d", got, label, sent)
	})
	eventually(t, "isthmus edges", func() error {
		other.meshed.reaches(t, httpTo(s.host("counted"), 80), 1, s.mcsNamespace, "web-1")
		return wants(s.isthmus(t, "", "edges", "-n", s.ns), nil, "counted")
	})
}

func (s shopSide) rejectsPreserveSource(t *testing.T) {
	_, err := kubelab("kubectl", "--name", s.lab, s.Name, "--", "-n", s.ns, "run", "preserving", "--image=isthmus.local/echo:1",
		"--annotations=isthmus.dev/preserve-source=true", "--dry-run=server")
	if _, reason, _ := strings.Cut(fmt.Sprint(err), "denied the request"); !strings.Contains(reason, "IPv6") {
		t.Errorf("a pod with preserve-source: %v; want a denial that names IPv6", err)
	}
}

const ingressRoutes = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: front, namespace: NS}
spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ["*"]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: front, namespace: NS}
spec:
  hosts: ["*"]
  gateways: [front]
  http:
  - {match: [{uri: {prefix: /east}}], route: [{destination: {host: east.shop.svc.clusterset.local, port: {number: 80}}}]}
  - {match: [{uri: {prefix: /west}}], route: [{destination: {host: west.shop.svc.clusterset.local, port: {number: 80}}}]}
`

func (s shopSide) servesIngress(t *testing.T, other shopSide) {
	s.applyGateways(t, s.ns, ingressRoutes)
	call := httpTo(s.balancerAddress(t, system, "isthmus-ingressgateway"), 80)
	for _, to := range []shopSide{s, other} {
		eventually(t, "ingress to "+to.member, func() error {
			out, err := kubelab("exec", "--name", s.lab, "link", "--", "sh", "-c", call+to.member)
			return errors.Join(wants(out, err, `"cluster":"`+to.Name), wants(out, nil, `"X-Forwarded-For":["fd00:`))
		})
	}
}

// redirectsByCNI runs a client and a server that may not change their own network.
func (s shopSide) redirectsByCNI(t *testing.T) {
	l := cniLab{cluster: s.cluster, ns: "restricted", node: s.Nodes[0].Name}
	mcsNamespace{s.cluster, l.ns}.create(t)
	l.kubectl(t, "label", "namespace", l.ns, "isthmus.dev/inject=enabled", "pod-security.kubernetes.io/enforce=restricted")
	l.awaitAgents(t, 1)
	l.apply(t, l.ns, strictServer)
	l.start(t, "server", injectOn)
	l.start(t, "client", injectOn)
	address := l.ready(t, l.ns, "server").Status.PodIP
	l.shell(t, l.ns, "client/app", httpTo("server", 80), "/ns/restricted/sa/default")
	s.plain.cannotReach(t, httpTo(address, 8080))
}

// TestDualStack gives pods with a primary IPv4 address an IPv6 one. Only with the value dualStack does the mesh carry it.
func TestDualStack(t *testing.T) {
	c := clusters[0]
	if c.Stack != plan.Dual {
		t.Fatal("this test needs the flag -families dual; run make test-kube-ipv6")
	}
	c.installed(t, "--set", quickValues+",gateway.replicas=1,edge.enabled=false")
	// start returns the calls to web-0 over IPv6: through a Service, and at the address of a headless Service's pod.
	start := func(t *testing.T) (s shopSide, calls []string) {
		t.Cleanup(func() { c.kubectl(t, "delete", "namespace", "shop") })
		c.diagnoseOnFailure(t)
		s = newShopSide(t, c, "east")
		s.service(t, "both", "ipFamilyPolicy: RequireDualStack, selector: {pod: web-0}, "+echoPorts)
		s.service(t, "six", "ipFamilies: [IPv6], selector: {pod: web-0}, "+echoPorts)
		s.service(t, "each", "ipFamilyPolicy: RequireDualStack, "+strings.Replace(headlessSpec, "app: db", "app: web", 1))
		s.run(t, "wait", "pods", "--all", "--for=condition=Ready", "--timeout", "5m")
		s.meshed.outputs(t, httpTo("both", 80)+" -4", s.identity())
		vip, pod := s.run(t, "get", "service", "both", "-o", "jsonpath={.spec.clusterIPs[1]}"), s.started(t, "web-0").Status.PodIPs[1].IP
		return s, []string{httpTo(vip, 80), httpTo("both", 80) + " -6", httpTo("six", 80), httpTo(pod, 8080), tcpTo(vip, 7000), tcpTo(pod, 7000)}
	}
	t.Run("off", func(t *testing.T) {
		s, calls := start(t)
		for _, call := range calls {
			s.meshed.cannotReach(t, call)
			s.plain.cannotReach(t, call)
		}
	})
	c.isthmus(t, "", "upgrade", "--set", "dualStack=true")
	t.Run("on", func(t *testing.T) {
		s, calls := start(t)
		for _, call := range calls {
			s.meshed.reaches(t, call, 3, s.mcsNamespace, "web-0") // STRICT allows only mTLS
			s.plain.cannotReach(t, call)
		}
		t.Run("ipBlocks", func(t *testing.T) { s.authorizesByAddress(t, 1) })
		t.Run("check", func(t *testing.T) { s.green(t) })
	})
}
