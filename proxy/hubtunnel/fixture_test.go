package hubtunnel

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/proxy/identity"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
	"isthmus.dev/isthmus/xds"
)

// testTimeout limits each wait of a failing test.
const testTimeout = 30 * time.Second

// testHello stands in for a ClientHello: one handshake record.
const testHello = "\x16\x03\x01\x00\x05hello"

// federation issues certificates, and gives each carried member a port.
type federation struct {
	t        *testing.T
	root     *ca.Issuer
	verifier *anchor.Verifier
	ports    map[mesh.ClusterName]netip.AddrPort
}

// newFederation returns a federation of these members and the clusters hub and other-hub.
func newFederation(t *testing.T, members ...mesh.ClusterName) *federation {
	f := &federation{t: t, ports: map[mesh.ClusterName]netip.AddrPort{}}
	f.root = proxytest.Must(ca.NewRoot(proxytest.Federation, proxytest.Must(ca.NewKey())(t), time.Now()))(t)
	domains := []mesh.TrustDomain{domainOf("hub"), domainOf("other-hub")}
	for _, name := range members {
		domains, f.ports[name] = append(domains, domainOf(name)), testport.Reserve(t)
	}
	anchors := proxytest.Must(anchor.Make([]*x509.Certificate{f.root.Certificate}, domains, time.Now()))(t)
	f.verifier = proxytest.Must(anchor.NewVerifier(anchors, time.Now))(t)
	return f
}

func domainOf(name mesh.ClusterName) mesh.TrustDomain {
	return mesh.TrustDomainOf(name, proxytest.Federation)
}

func (f *federation) identity(cluster mesh.ClusterName, kind mesh.ProxyKind, namespace string) *identity.Identity {
	t := f.t
	signer, key := proxytest.Must(ca.NewKey())(t), proxytest.Must(ca.NewKey())(t)
	intermediate := proxytest.Must(f.root.NewIntermediate(domainOf(cluster), signer.Public(), time.Now()))(t)
	issuer := &ca.Issuer{Certificate: intermediate, Chain: []*x509.Certificate{intermediate}, Signer: signer}
	leaf := proxytest.Must(issuer.NewLeaf(ca.Leaf{
		ID: mesh.WorkloadID(domainOf(cluster), namespace, "isthmus-gateway"), Key: key.Public(), CommonName: "isthmus proxy",
		Unit: string(kind) + "/gateway-1", Usage: ca.UsageBoth, Life: time.Hour,
	}, time.Now()))(t)
	return &identity.Identity{Key: key, Chain: []*x509.Certificate{leaf, intermediate}}
}

// agent is a running Service. No Envoy is in front of a hub's, so members dial its own listener.
type agent struct {
	*Service
	*rewrite.Driver
	t        *testing.T
	settings tunnels.Config
	stop     func()
}

func (f *federation) service(id *identity.Identity) Config {
	return Config{
		Identity: func() *identity.Identity { return id }, Verifier: func() *anchor.Verifier { return f.verifier }, Capacity: 4000,
		State: proxytest.Must(store.Open(filepath.Join(f.t.TempDir(), "state")))(f.t), Log: slog.New(slog.DiscardHandler),
	}
}

func (f *federation) gateway(cluster mesh.ClusterName) Config {
	return f.service(f.identity(cluster, mesh.EastWest, mesh.SystemNamespace))
}

func (f *federation) run(cluster mesh.ClusterName, config Config) *agent {
	a := &agent{Service: New(config), t: f.t, settings: tunnels.Config{Federation: proxytest.Federation, Self: cluster}}
	a.Driver = rewrite.New(a.Steps()...)
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(ctx) })
	a.stop = func() {
		cancel()
		running.Wait()
	}
	f.t.Cleanup(a.stop)
	a.apply()
	return a
}

// apply sends the settings as a control plane does, and returns what Envoy would get.
func (a *agent) apply() xds.State {
	text := string(proxytest.Must(json.Marshal(a.settings))(a.t))
	cluster := &clusterv3.Cluster{Name: tunnels.Cluster, Metadata: &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{
		tunnels.Cluster: {Fields: map[string]*structpb.Value{tunnels.ConfigField: structpb.NewStringValue(text)}},
	}}}
	return a.Apply(xds.State{}.Apply(xds.ClusterType, []xds.Resource{proxytest.Must(xds.New(tunnels.Cluster, cluster))(a.t)}, nil))
}

func (f *federation) startHub(carried ...mesh.ClusterName) *agent {
	return f.startHubWith("hub", f.gateway("hub"), carried...)
}

func (f *federation) startHubWith(name mesh.ClusterName, config Config, carried ...mesh.ClusterName) *agent {
	a := f.run(name, config)
	a.settings.Port = uint16(proxytest.Must(a.hub.listen())(f.t))
	a.settings.Addresses = []string{fmt.Sprint("127.0.0.1:", a.settings.Port)}
	for _, member := range carried {
		a.settings.Carried = append(a.settings.Carried, tunnels.Carried{Name: member, Port: f.ports[member].Port()})
	}
	a.apply()
	await(f.t, "the hub's configuration", func() bool { return len(a.Report().GetFailures()) == len(carried) })
	return a
}

// startReplicas starts two replicas of a hub. Only front opens the member's port, because both are on one machine.
func (f *federation) startReplicas(member mesh.ClusterName) (front, back *agent) {
	front, back = f.startHub(member), f.startHub(member)
	list := front.Report().GetAddress() + "," + back.Report().GetAddress()
	front.Order(&workloadpb.HealthAck{Replicas: list})
	back.Order(&workloadpb.HealthAck{Replicas: list, StopAccepting: true})
	await(f.t, "the replicas to connect", func() bool { return front.hub.replicas.any() && back.hub.replicas.any() })
	return front, back
}

func (a *agent) address() string { return a.settings.Addresses[0] }

// startMember starts a gateway that parks at an address of the cluster hub. serve stands in for its Envoy.
func (f *federation) startMember(name mesh.ClusterName, hub string, serve func(*net.TCPConn)) *agent {
	return f.startMemberWith(name, f.gateway(name), hub, listen(f.t, afterHello(serve)).Port())
}

func (f *federation) startMemberWith(name mesh.ClusterName, config Config, hub string, envoy uint16) *agent {
	a := f.run(name, config)
	a.settings.Port, a.settings.Hubs = envoy, []tunnels.Hub{{Name: "hub", Addresses: []string{hub}}}
	a.apply()
	return a
}

// parkOne opens a connection to the hub as a member's agent does. Nothing reads from it afterwards.
func (a *agent) parkOne(hub string) error {
	l, err := (&target{member: a.member, hub: "hub", address: hub}).park(a.t.Context())
	if err == nil {
		a.t.Cleanup(func() { reset(l.raw) })
	}
	return err
}

func (a *agent) pool(name mesh.ClusterName) *pool {
	return a.hub.find(func(p *pool) bool { return p.Name == name })
}

func (a *agent) awaitParked(name mesh.ClusterName, n int) {
	a.t.Helper()
	p := a.pool(name)
	await(a.t, fmt.Sprintf("%d parked connections of %s", n, name), func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(p.idle) == n
	})
}

// awaitTunnel waits until the agent reports its tunnel with a cluster as up or down.
func (a *agent) awaitTunnel(with mesh.ClusterName, up bool) {
	a.t.Helper()
	await(a.t, fmt.Sprintf("the tunnel with %s to be up=%t", with, up), func() bool {
		failure, known := a.Report().GetFailures()[string(with)]
		return known && (failure == "") == up
	})
}

func await(t *testing.T, what string, reached func() bool) {
	t.Helper()
	for end := time.Now().Add(testTimeout); !reached(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited %s for %s", testTimeout, what)
		}
	}
}

func listen(t *testing.T, serve func(*net.TCPConn)) netip.AddrPort {
	at := testport.Reserve(t)
	listenAt(t, at, serve)
	return at
}

func listenAt(t *testing.T, at netip.AddrPort, serve func(*net.TCPConn)) net.Listener {
	l := proxytest.Must(net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at)))(t)
	t.Cleanup(func() { _ = l.Close() })
	go accept(l, func(c net.Conn) {
		defer func() { _ = c.Close() }()
		serve(c.(*net.TCPConn))
	})
	return l
}

// balancer forwards each connection to the address that pick returns for its number.
func balancer(t *testing.T, pick func(n int32) string) string {
	var count atomic.Int32
	return listen(t, func(client *net.TCPConn) {
		if server, err := dialGateway(t.Context(), pick(count.Add(1))); err == nil {
			join(t.Context(), client, server, nil)
		}
	}).String()
}

func afterHello(serve func(*net.TCPConn)) func(*net.TCPConn) {
	return func(c *net.TCPConn) {
		if hello, _ := readHello(c); string(hello) == testHello && c.SetDeadline(time.Now().Add(testTimeout)) == nil {
			serve(c)
		}
	}
}

// echo sends a name, and then whatever it receives.
func echo(name mesh.ClusterName) func(*net.TCPConn) {
	return func(c *net.TCPConn) {
		_, _ = io.Copy(struct{ io.Writer }{c}, io.MultiReader(strings.NewReader(string(name)), c))
	}
}

// dial connects to a member's port and sends testHello.
func (f *federation) dial(name mesh.ClusterName) (*net.TCPConn, error) {
	c, err := net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(f.ports[name]))
	if err != nil {
		return nil, err
	}
	f.t.Cleanup(func() { _ = c.Close() })
	if err = c.SetDeadline(time.Now().Add(testTimeout)); err == nil {
		_, err = io.WriteString(c, testHello)
	}
	return c, err
}

// connect returns a connection to a member's port on which the echo of that name has responded.
func (f *federation) connect(name mesh.ClusterName) (*net.TCPConn, error) {
	c, err := f.dial(name)
	if err != nil {
		return nil, err
	}
	return c, expect(c, string(name))
}

func expect(c net.Conn, want string) error {
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil {
		return err
	}
	if string(got) != want {
		return fmt.Errorf("received %q, want %q", got, want)
	}
	return nil
}

func roundTrip(c net.Conn) error {
	if _, err := io.WriteString(c, "ping"); err != nil {
		return err
	}
	return expect(c, "ping")
}

// expectServed opens n connections to a member at once, uses each, and closes them when all are open.
func (f *federation) expectServed(name mesh.ClusterName, n int) {
	f.t.Helper()
	conns, errs := make([]*net.TCPConn, n), make([]error, n)
	var clients sync.WaitGroup
	for i := range n {
		clients.Go(func() {
			if conns[i], errs[i] = f.connect(name); errs[i] == nil {
				errs[i] = roundTrip(conns[i])
			}
		})
	}
	clients.Wait()
	var failures []error
	for i, err := range errs {
		if err != nil {
			failures = append(failures, err)
		} else {
			_ = conns[i].Close()
		}
	}
	if len(failures) > 0 {
		f.t.Fatalf("%d of %d clients of %s failed, the first with: %v", len(failures), n, name, failures[0])
	}
}
