package translate_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	. "isthmus.dev/isthmus/controlplane/translate"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	grpcmeta "google.golang.org/grpc/metadata"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/xds"
)

// lab is real Envoys of several clusters on the loopback interface, run with what translate makes. Nothing redirects
// there, so the listeners of a client get free ports, and that of a server the
// pod's address and ports. Everything else is literally the product's.
type lab struct {
	t       testing.TB
	ca      *authority
	members []mesh.Member
	dir     string
	mu      sync.Mutex
	hits    map[string]int  // requests each application saw
	seen    map[string]bool // which of those that fail once came before
	busy    int             // requests that applications are answering now, and the most there were
	busiest int
	proxies map[string]*running
	// apps are applications of the test's own, by port of the pods; the others are the lab's.
	apps map[uint32]string
	// own are where servers' own applications find what they call, by route name.
	own map[string]map[string]string
	// counts are what the proxies count; nil: nobody asks them.
	counts *counts
	// uncounted proxies have nothing that counts, and untold ones nothing that could tell of single calls.
	uncounted, untold bool
	// untraced ones have nothing that makes spans.
	untraced bool
	// others are clusters of the test's own, in the place of those of that name.
	others map[string]object
	// http replaces http.DefaultClient, whose connections any other test may close.
	http *http.Client
}

// running is one Envoy.
type running struct {
	stop   func()
	signal func(os.Signal)
	admin  *http.Client
	pid    int
}

// stat gives the sum of the counters whose names contain part.
func (r *running) stat(t *testing.T, part string) (sum int) {
	t.Helper()
	resp, err := r.admin.Get("http://envoy/stats?filter=" + url.QueryEscape(regexp.QuoteMeta(part)))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		var n int
		if _, value, ok := strings.Cut(lines.Text(), ": "); ok {
			_, _ = fmt.Sscan(value, &n)
		}
		sum += n
	}
	return sum
}

func newLab(t testing.TB) *lab {
	l := &lab{t: t, ca: newAuthority(t), dir: t.TempDir(), hits: map[string]int{}, seen: map[string]bool{}, proxies: map[string]*running{}, own: map[string]map[string]string{}}
	l.http = &http.Client{Transport: &http.Transport{}}
	t.Cleanup(l.http.CloseIdleConnections)
	for _, m := range []struct{ name, region string }{{"east", "eu"}, {"west", "us"}, {"north", "eu"}} {
		l.members = append(l.members, mesh.Member{
			Name: mesh.ClusterName(m.name), Region: m.region, Namespaces: []string{"shop"}, Authority: m.name == "east",
			Gateways: []mesh.Gateway{{Address: netip.MustParseAddrPort(fmt.Sprintf("127.0.0.1:%d", freePort(t)))}},
		})
	}
	return l
}

func freePort(t testing.TB) int { return int(testport.Reserve(t).Port()) }

var (
	reviews = mesh.ServiceName{Namespace: "shop", Name: "reviews"}
	payroll = mesh.ServiceName{Namespace: "shop", Name: "payroll"}
)

const (
	httpPort = 18080 // of the pods; the loopback addresses differ
	tcpPort  = 17000
	bossPort = 18081
	grpcPort = 19090
	// sharedPort is of services that disagree about its protocol. An application of its own stands behind each protocol's
	// cluster, so that the answer tells which was taken.
	sharedPort = 19191
	// detectPort declares no protocol, and also has an application for each protocol.
	detectPort = 19292
)

// cluster is the snapshot of a member with these pods, one a slot.
func (l *lab) cluster(self mesh.ClusterName, pods ...string) *scene {
	s := &scene{
		Config: &sceneConfig{Services: map[mesh.ServiceName]*mesh.Service{}}, Ready: true,
		Workloads: map[mesh.WorkloadName]*mesh.Workload{}, Slots: map[mesh.ServiceName][]mesh.SlotPods{},
		Remote: map[mesh.ClusterName]*mesh.Catalogue{},
		Trust:  &mesh.Trust{Federation: testFederation, Self: self, Members: l.members},
	}
	s.Workloads[mesh.WorkloadName{Namespace: "shop", Name: "caller"}] = &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: "shop", Name: "caller"}, ServiceAccount: "caller", Ready: true, Address: netip.MustParseAddr(l.podIP(9)),
	}
	if len(pods) > 0 {
		selector := map[string]string{"app": "reviews"}
		s.Config.Services[reviews] = &mesh.Service{Name: reviews, Selector: selector, Export: &mesh.Export{To: []mesh.ClusterName{"east"}}, Ports: []mesh.Port{
			{Name: "http", Number: 8080, TargetPort: httpPort, Protocol: mesh.HTTP}, {Name: "tcp", Number: 7000, TargetPort: tcpPort, Protocol: mesh.TCP},
			{Name: "grpc", Number: 9090, TargetPort: grpcPort, Protocol: mesh.GRPC},
		}}
		s.Config.Services[payroll] = &mesh.Service{Name: payroll, Selector: selector, Ports: []mesh.Port{{Number: 8080, TargetPort: bossPort, Protocol: mesh.HTTP}}}
	}
	for i, addr := range pods {
		name := mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprintf("%s-%d", self, i)}
		s.Workloads[name] = &mesh.Workload{Name: name, ServiceAccount: "reviews", Ready: true, Address: netip.MustParseAddr(addr), Labels: map[string]string{"app": "reviews"}}
		s.Slots[reviews] = append(s.Slots[reviews], mesh.SlotPods{Slot: mesh.Slot{Index: uint32(i)}, Pods: []mesh.WorkloadName{name}})
	}
	return s
}

// exported gives the catalogue another member sees of s.
func exported(s *scene) *mesh.Catalogue {
	svc := &mesh.ExportedService{Name: reviews, Identities: []string{"shop/reviews"}, To: []mesh.ClusterName{"east"}}
	for _, p := range s.Config.Services[reviews].Ports {
		svc.Ports = append(svc.Ports, mesh.Port{Name: p.Name, Number: p.Number, Protocol: p.Protocol, Detect: p.Detect})
	}
	for _, slot := range s.Slots[reviews] {
		slot.Slot.Healthy, slot.Slot.Total, slot.Slot.Workload = 1, 1, traffic.Of("", s.Workloads[slot.Pods[0]]).Name()
		svc.Slots = append(svc.Slots, slot.Slot)
	}
	return &mesh.Catalogue{Cluster: s.Trust.Self, StandIns: true, Services: map[mesh.ServiceName]*mesh.ExportedService{reviews: svc}}
}

// envoy runs one proxy until the test ends or stop is called; it returns when the proxy is ready.
func (l *lab) envoy(name string, b *static) (stop func(), signal func(os.Signal)) {
	l.t.Helper()
	b.admin = filepath.Join(l.dir, name+".sock")
	self := traffic.Party{Cluster: "east", Namespace: "shop", Workload: "caller", App: "caller", Version: "v1"}
	if cluster, passes := strings.CutPrefix(name, "gateway-"); passes {
		b.passing, self = true, traffic.Party{Cluster: mesh.ClusterName(cluster), Namespace: mesh.SystemNamespace, Workload: "gateway"}
	} else if cluster, _, server := strings.Cut(name, "-"); server {
		self = traffic.Party{Cluster: mesh.ClusterName(cluster), Namespace: "shop", Workload: "reviews", App: "reviews", Version: "latest"}
	}
	if l.uncounted {
		uncounted(b.listeners)
	}
	if l.untold {
		for _, listener := range b.listeners {
			withoutLogs(listener, isEntries)
		}
	}
	if l.untraced {
		untraced(b.listeners)
	}
	if l.counts != nil {
		b.agent = l.counts.agent(l, name, self)
		if l.counts.long != nil {
			reportOften(b.listeners)
		}
	}
	file := filepath.Join(l.dir, name+".json")
	if err := os.WriteFile(file, b.encode(l.t), 0o600); err != nil {
		l.t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(l.dir, name+".log"))
	if err != nil {
		l.t.Fatal(err)
	}
	defer log.Close() // Envoy has its own
	cmd := exec.Command(envoyBinary(l.t), "-c", file, "--concurrency", "1", "--disable-hot-restart", "--log-level", "error")
	cmd.Args = append(cmd.Args, b.args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, []string{traffic.PeerVariable + "=" + self.Name()}
	if err := cmd.Start(); err != nil {
		l.t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { defer close(done); _ = cmd.Wait() }()
	stop = sync.OnceFunc(func() { _ = cmd.Process.Kill(); <-done })
	l.t.Cleanup(stop)
	admin := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", b.admin)
	}}}
	l.t.Cleanup(admin.CloseIdleConnections)
	signal = func(sig os.Signal) { _ = cmd.Process.Signal(sig) }
	l.proxies[name] = &running{stop: stop, signal: signal, admin: admin, pid: cmd.Process.Pid}
	for deadline := time.Now().Add(60 * time.Second); ; {
		if resp, err := admin.Get("http://envoy/ready"); err == nil {
			resp.Body.Close()
			if resp.StatusCode == 200 {
				return stop, signal
			}
		}
		select {
		case <-done:
			l.t.Fatalf("Envoy %s ended:\n%s", name, l.said(name))
		case <-time.After(20 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			l.t.Fatalf("Envoy %s is not ready:\n%s", name, l.said(name))
		}
	}
}

// said is what an Envoy has written to its log.
func (l *lab) said(name string) string {
	raw, err := os.ReadFile(filepath.Join(l.dir, name+".log"))
	if err != nil {
		l.t.Fatal(err)
	}
	return string(raw)
}

func (l *lab) gateway(s *scene) (stop func(), signal func(os.Signal)) {
	r := ResourcesOf(s, mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: "gateway"}, Options{Federation: filepath.Join(l.dir, "f.sock")})
	own := l.ca.leaf(l.t, "spiffe://gateway.invalid/none")
	return l.envoy("gateway-"+string(s.Trust.Self), bootstrap(l.t, r, l.ca, own))
}

// server runs the sidecar of a pod and its application. The application's answers name it; stopApp kills it alone.
func (l *lab) server(s *scene, pod int) (stopApp func()) {
	name := fmt.Sprintf("%s-%d", s.Trust.Self, pod)
	p := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: name}
	w := s.Workloads[mesh.WorkloadName{Namespace: "shop", Name: name}]
	id := mesh.WorkloadID(mesh.TrustDomainOf(s.Trust.Self, testFederation), "shop", "reviews").String()
	b := bootstrap(l.t, ResourcesOf(s, p, testOptions), l.ca, l.ca.leaf(l.t, id))
	httpAddr, stopHTTP := l.httpApp(name)
	tcpAddr, stopTCP := l.tcpApp(name)
	grpcAddr, stopGRPC := l.grpcApp(name)
	apps := map[string]string{}
	for protocol, addr := range map[mesh.Protocol]string{mesh.HTTP: httpAddr, mesh.GRPC: grpcAddr, mesh.TCP: tcpAddr} {
		for _, port := range []uint32{grpcPort, httpPort, bossPort, tcpPort, sharedPort, detectPort} {
			apps[AppName(port, protocol)] = addr
		}
		for port, addr := range l.apps {
			apps[AppName(port, protocol)] = addr
		}
	}
	for i, c := range b.clusters {
		if other, ok := l.others[c["name"].(string)]; ok {
			b.clusters[i] = other
			continue
		}
		if addr, ok := apps[c["name"].(string)]; ok {
			at := netip.MustParseAddrPort(addr)
			delete(c, "upstreamBindConfig") // nothing is redirected here, and to mark takes a capability
			rewrite(c, func(k string, v any) (string, any) {
				if o, ok := v.(object); ok && k == "socketAddress" {
					o["address"], o["portValue"] = at.Addr().String(), at.Port()
				}
				return k, v
			})
		}
	}
	bindInbound(b, w, s.Config.Services)
	l.own[name] = l.opened(b)
	l.envoy(name, b)
	return func() { stopHTTP(); stopTCP(); stopGRPC() }
}

// client runs the sidecar of a caller; ports are where its listeners are, by route name.
func (l *lab) client(s *scene) map[string]string { return l.clientNamed("client", s) }

// clientNamed is client where there are several.
func (l *lab) clientNamed(name string, s *scene) map[string]string {
	b := bootstrap(l.t, ResourcesOf(s, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}, testOptions), l.ca,
		l.ca.leaf(l.t, id(string(s.Trust.Self), "shop", "caller")))
	ports := l.opened(b)
	l.envoy(name, b)
	return ports
}

// opened gives each listener of a virtual address a port of its own, as nothing is redirected here; by route name.
func (l *lab) opened(b *static) map[string]string {
	ports := map[string]string{}
	for _, listener := range b.listeners {
		if listener["bindToPort"] == false {
			port := freePort(l.t)
			chain := listener["defaultFilterChain"].(object)
			ports[chain["name"].(string)] = fmt.Sprintf("127.0.0.1:%d", port)
			delete(listener, "bindToPort")
			listener["address"] = object{"socketAddress": object{"address": "127.0.0.1", "portValue": port}}
		}
	}
	b.listeners = slices.DeleteFunc(b.listeners, func(listener object) bool { return listener["name"] == OutboundListener })
	return ports
}

// dynamicClient is client with clusters that can be replaced while it runs.
func (l *lab) dynamicClient(s *scene) (ports map[string]string, replace func(*scene)) {
	make := func(s *scene) *static {
		return bootstrap(l.t, ResourcesOf(s, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "caller"}, testOptions), l.ca,
			l.ca.leaf(l.t, "spiffe://east."+testFederation+"/ns/shop/sa/caller"))
	}
	file, version := filepath.Join(l.dir, "clusters.json"), 0
	write := func(clusters []object) {
		version++
		resources := []object{}
		for _, c := range clusters {
			c = maps.Clone(c)
			c["@type"] = xds.ClusterType
			resources = append(resources, c)
		}
		raw, err := json.Marshal(object{"version_info": fmt.Sprint(version), "type_url": xds.ClusterType, "resources": resources})
		if err == nil {
			err = os.WriteFile(file+".new", raw, 0o600)
		}
		if err == nil {
			err = os.Rename(file+".new", file)
		}
		if err != nil {
			l.t.Fatal(err)
		}
	}
	b := make(s)
	write(b.clusters)
	b.clusters, b.clustersFile = nil, file
	ports = l.opened(b)
	l.envoy("client", b)
	return ports, func(s *scene) { write(make(s).clusters) }
}

// slow passes connections on to addr, each after a pause, as a machine does that has no time for a handshake.
// It signals on hellos when a client has sent its first bytes.
func (l *lab) slow(addr netip.AddrPort, pause time.Duration, hellos chan<- struct{}) netip.AddrPort {
	return l.relay(func(in net.Conn) {
		defer in.Close()
		buffered := bufio.NewReader(in)
		if _, err := buffered.Peek(1); err != nil {
			return
		}
		hellos <- struct{}{}
		time.Sleep(pause)
		out, err := net.Dial("tcp", addr.String())
		if err != nil {
			return
		}
		defer out.Close()
		go func() { _, _ = io.Copy(out, buffered); out.Close() }()
		_, _ = io.Copy(in, out)
	})
}

// relay gives each connection to a port of its own to serve, until the test ends.
func (l *lab) relay(serve func(net.Conn)) netip.AddrPort {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			go serve(in)
		}
	}()
	return ln.Addr().(*net.TCPAddr).AddrPort()
}

// bindInbound makes the inbound listener listen at the pod's target ports, because nothing redirects connections to it here.
func bindInbound(b *static, w *mesh.Workload, services map[mesh.ServiceName]*mesh.Service) {
	var addresses []any
	bound := map[uint32]bool{0: true}
	for _, s := range services {
		for _, p := range s.Ports {
			if port := w.TargetPort(p); mesh.Selected(s.Selector, w.Labels) && !bound[port] {
				bound[port] = true
				addresses = append(addresses, object{"address": object{"socketAddress": object{"address": w.Address.String(), "portValue": port}}})
			}
		}
	}
	for _, l := range b.listeners {
		if l["name"] == InboundListener {
			l["address"], l["additionalAddresses"] = addresses[0].(object)["address"], addresses[1:]
			l["listenerFilters"] = l["listenerFilters"].([]any)[1:] // without the original destination
		}
	}
}

type answer struct {
	Instance, XFCC, Method string
}

// calls makes n gRPC calls on one connection and counts answers by instance.
func (l *lab) calls(addr string, n int) (by map[string]int, failed []string) {
	by = map[string]int{}
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return by, []string{err.Error()}
	}
	defer conn.Close()
	for range n {
		var header grpcmeta.MD
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		_, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}, grpc.Header(&header))
		cancel()
		if err != nil || len(header.Get(resilience.UnreachedHeader)) > 0 {
			failed = append(failed, fmt.Sprint(err, header))
			continue
		}
		by[strings.Join(header.Get("instance"), ",")]++
	}
	return by, failed
}

// load sends n requests, each of a connection that is kept, and counts answers by instance.
func (l *lab) load(addr, method string, n int) (by map[string]int, failed []string, slowest time.Duration) {
	by = map[string]int{}
	client := &http.Client{Timeout: 10 * time.Second, Transport: l.http.Transport}
	defer client.CloseIdleConnections()
	for range n {
		start := time.Now()
		var a answer
		req, _ := http.NewRequest(method, "http://"+addr+"/", strings.NewReader(""))
		resp, err := client.Do(req)
		if err != nil {
			failed = append(failed, err.Error())
			continue
		}
		body, _ := io.ReadAll(resp.Body)
		err = json.Unmarshal(body, &a)
		resp.Body.Close()
		slowest = max(slowest, time.Since(start))
		if resp.StatusCode != 200 || err != nil || resp.Header.Get(resilience.UnreachedHeader) != "" {
			failed = append(failed, fmt.Sprintf("%s %v %.200s", resp.Status, resp.Header, body))
			continue
		}
		by[a.Instance]++
	}
	return by, failed, slowest
}

// fault sends requests on four connections, n each, and strikes while they run. None may fail.
func (l *lab) fault(t *testing.T, addr, method string, n int, strike func()) map[string]int {
	t.Helper()
	type result struct {
		by      map[string]int
		failed  []string
		slowest time.Duration
	}
	results := make(chan result)
	for range 4 {
		go func() {
			by, failed, slowest := l.load(addr, method, n)
			results <- result{by, failed, slowest}
		}()
	}
	strike()
	by := map[string]int{}
	for range 4 {
		r := <-results
		for k, n := range r.by {
			by[k] += n
		}
		if len(r.failed) > 0 {
			t.Errorf("failed %d, slowest %v; first: %.300q", len(r.failed), r.slowest, r.failed)
		}
		t.Logf("slowest %v, answered by %v", r.slowest, r.by)
	}
	return by
}

// once sends one request and gives the status and the headers of the answer.
func (l *lab) once(addr, method, path string) (int, http.Header) {
	req, err := http.NewRequest(method, "http://"+addr+path, nil)
	if err != nil {
		l.t.Fatal(err)
	}
	resp, err := l.http.Do(req)
	if err != nil {
		l.t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode, resp.Header
}

func total(hits map[string]int) int {
	n := 0
	for _, k := range slices.Sorted(maps.Keys(hits)) {
		n += hits[k]
	}
	return n
}

func hello(addr string) (string, error) {
	c, err := net.DialTimeout("tcp", addr, 5*time.Second)
	if err != nil {
		return "", err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(5 * time.Second))
	return bufio.NewReader(c).ReadString('\n')
}

// knock sends one request over TLS and gives the status, or "refused".
func (l *lab) knock(addr, sni string, uris []string) string {
	status, _, _ := strings.Cut(l.knockAt("https://"+addr+"/", sni, uris), " ")
	return status
}

// knockAt is knock for any URL; "elsewhere" after the status says that the caller is to try others.
func (l *lab) knockAt(url, sni string, uris []string) string {
	pool := x509.NewCertPool()
	pool.AddCert(l.ca.cert)
	cfg := &tls.Config{
		ServerName: sni, MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"},
		InsecureSkipVerify: true, // only what the other side accepts is of interest
	}
	if uris != nil {
		own := l.ca.leaf(l.t, uris...)
		cert, err := tls.X509KeyPair(own.chainPEM, own.keyPEM)
		if err != nil {
			l.t.Fatal(err)
		}
		cfg.Certificates = []tls.Certificate{cert}
	}
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: cfg, ForceAttemptHTTP2: true}}
	defer client.CloseIdleConnections()
	resp, err := client.Get(url)
	if err != nil {
		return "refused"
	}
	defer resp.Body.Close()
	if resp.Header.Get(resilience.UnreachedHeader) != "" {
		return fmt.Sprint(resp.StatusCode, " elsewhere")
	}
	return fmt.Sprint(resp.StatusCode)
}
