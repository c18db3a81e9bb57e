package hubtunnel

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/xds"
)

// startShop returns a hub at which the member shop has parked all its connections.
func startShop(t *testing.T, serve func(*net.TCPConn)) (f *federation, hub, shop *agent) {
	f = newFederation(t, "shop")
	hub = f.startHub("shop")
	shop = f.startMember("shop", hub.address(), serve)
	hub.awaitParked("shop", standing)
	hub.awaitTunnel("shop", true)
	return f, hub, shop
}

// exchange sends data and half-closes, either before or after it has read to the end. It must receive the same data.
func exchange(c *net.TCPConn, data []byte, sendsFirst bool) error {
	send := func() error {
		_, err := c.Write(data)
		return errors.Join(err, c.CloseWrite())
	}
	receive := func() error {
		got, err := io.ReadAll(c)
		if err == nil && !bytes.Equal(got, data) {
			err = fmt.Errorf("received %d bytes that differ from the %d sent", len(got), len(data))
		}
		return err
	}
	if sendsFirst {
		return errors.Join(send(), receive())
	}
	return errors.Join(receive(), send())
}

func TestBytesAndHalfClosesPassInBothOrders(t *testing.T) {
	t.Parallel()
	data := bytes.Repeat([]byte(rand.Text()), 120_000)
	for name, clientFirst := range map[string]bool{"the client closes first": true, "the server closes first": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			served := make(chan error, standing)
			f, _, _ := startShop(t, func(c *net.TCPConn) { served <- exchange(c, data, !clientFirst) })
			if err := exchange(proxytest.Must(f.dial("shop"))(t), data, clientFirst); err != nil {
				t.Fatalf("client: %v", err)
			}
			// A late response makes the hub try a second connection, and one of the two then fails.
			await(t, "the server to receive the data", func() bool { return len(served) > 0 && <-served == nil })
		})
	}
}

func TestTwoHundredClientsAtOnceAreServed(t *testing.T) {
	f, _, _ := startShop(t, echo("shop")) // not in parallel: each client has a deadline, and costs a handshake
	f.expectServed("shop", 200)
}

func TestSilentParkedConnectionsCostNoClient(t *testing.T) {
	t.Parallel()
	f, hub, shop := startShop(t, echo("shop"))
	for range 3 { // the hub tries the newest first
		if err := shop.parkOne(hub.address()); err != nil {
			t.Fatal(err)
		}
	}
	f.expectServed("shop", 2)
}

func TestClientWithoutTLSIsResetAndUsesNoParkedConnection(t *testing.T) {
	t.Parallel()
	var served atomic.Int32
	f := newFederation(t, "shop")
	hub := f.startHub("shop")
	f.startMemberWith("shop", f.gateway("shop"), hub.address(), listen(t, func(c *net.TCPConn) {
		if n, _ := c.Read(make([]byte, 1)); n > 0 {
			served.Add(1)
		}
	}).Port())
	hub.awaitTunnel("shop", true)
	for _, first := range []string{"GET / HTTP/1.1\r\n\r\n", "\x16\x03\x01\xff\xff"} {
		c := proxytest.Must(net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(f.ports["shop"])))(t)
		proxytest.Must(io.WriteString(c, first))(t)
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) || served.Load() != 0 {
			t.Errorf("%q: got %v and %d connections at the member, want a reset and none", first, err, served.Load())
		}
		_ = c.Close()
	}
}

func TestPortClosesWithoutTheMemberAndReopens(t *testing.T) {
	t.Parallel()
	f, hub, shop := startShop(t, echo("shop"))
	shop.stop()
	hub.awaitTunnel("shop", false)
	if _, err := f.dial("shop"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatalf("without the member: got %v, want a refused connection", err)
	}
	f.startMember("shop", hub.address(), echo("shop"))
	hub.awaitTunnel("shop", true)
	f.expectServed("shop", 1)
}

func TestMemberParksOnlyWhileItsEnvoyAccepts(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop")
	hub := f.startHub("shop")
	at := testport.Reserve(t)
	envoy := listenAt(t, at, afterHello(echo("shop")))
	shop := f.startMemberWith("shop", f.gateway("shop"), hub.address(), at.Port())
	shop.awaitTunnel("hub", true)
	hub.awaitTunnel("shop", true)
	_ = envoy.Close()
	waiting := proxytest.Must(f.dial("shop"))(t)
	shop.awaitTunnel("hub", false)
	hub.awaitParked("shop", 0)
	listenAt(t, at, afterHello(echo("shop")))
	if err := expect(waiting, "shop"); err != nil {
		t.Errorf("the client that found Envoy gone: %v", err)
	}
}

func TestOnlyAMembersOwnGatewayParksUnderItsName(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop", "factory", "direct")
	hub := f.startHub("shop", "factory")
	for _, c := range []struct {
		why    string
		config Config
		want   string
	}{
		{"a workload of the member", f.service(f.identity("shop", mesh.Sidecar, "web")), ""},
		{"its ingress gateway", f.service(f.identity("shop", mesh.Ingress, mesh.SystemNamespace)), ""},
		{"its edge proxy", f.service(f.identity("shop", mesh.Edge, mesh.SystemNamespace)), ""},
		{"a gateway in another namespace", f.service(f.identity("shop", mesh.EastWest, "web")), ""},
		{"a cluster that is not a member", f.gateway("evicted"), ""},
		{"the same name under another root CA", f.service(newFederation(t).identity("shop", mesh.EastWest, mesh.SystemNamespace)), ""},
		{"a member without a port", f.gateway("direct"), "no port for cluster"},
	} {
		if err := f.run("shop", c.config).parkOne(hub.address()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want a refusal with %q", c.why, err, c.want)
		}
	}

	// The certificate decides, not the name in the configuration.
	f.startMemberWith("shop", f.gateway("factory"), hub.address(), listen(t, afterHello(echo("factory"))).Port())
	hub.awaitParked("factory", standing)
	hub.awaitParked("shop", 0)
	if _, err := f.dial("shop"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("the port of shop: got %v, want a refused connection", err)
	}
	f.startMember("shop", hub.address(), echo("shop"))
	hub.awaitTunnel("shop", true)
	f.expectServed("shop", 10)
}

func TestMemberParksOnlyAtItsHub(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop")
	other := f.startHubWith("other-hub", f.gateway("other-hub"), "shop")
	shop := f.startMember("shop", other.address(), echo("shop"))
	await(t, "the reason", func() bool { return strings.Contains(shop.Report().GetFailures()["hub"], `cluster "other-hub"`) })
	other.awaitParked("shop", 0)
}

func TestParkingBeyondTheLimitIsRefusedWhileAnotherMemberGoesOn(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop", "greedy")
	hub := f.startHub("shop", "greedy")
	greedy := f.run("greedy", f.gateway("greedy"))
	for i := range maxParked {
		if err := greedy.parkOne(hub.address()); err != nil {
			t.Fatalf("connection %d: %v", i+1, err)
		}
	}
	if err := greedy.parkOne(hub.address()); err == nil || !strings.Contains(err.Error(), "which is the limit") {
		t.Errorf("one more connection: got %v, want the limit", err)
	}
	f.startMember("shop", hub.address(), echo("shop"))
	hub.awaitTunnel("shop", true)
	f.expectServed("shop", 10)
}

func TestRemovalClosesParkedAndActiveConnections(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "factory", "shop")
	hub := f.startHub("factory", "shop")
	f.startMember("factory", hub.address(), echo("factory"))
	shop := f.startMember("shop", hub.address(), echo("shop"))
	hub.awaitTunnel("factory", true)
	hub.awaitTunnel("shop", true)
	kept, active := proxytest.Must(f.connect("factory"))(t), proxytest.Must(f.connect("shop"))(t)
	removed := hub.pool("shop")

	hub.settings.Carried = hub.settings.Carried[:1]
	hub.apply()
	if _, err := active.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the active connection: got %v, want its end", err)
	}
	shop.awaitTunnel("hub", false)
	await(t, "the parked connections to close", func() bool {
		_, has := removed.lastParked(time.Now())
		return !has
	})
	if _, err := f.dial("shop"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new connection: got %v, want it refused", err)
	}
	if err := roundTrip(kept); err != nil {
		t.Errorf("the other member's connection: %v", err)
	}
}

func TestOccupiedPortIsReportedUntilItIsNoLongerNeeded(t *testing.T) {
	t.Parallel()
	f := newFederation(t, "shop")
	listenAt(t, f.ports["shop"], func(*net.TCPConn) {})
	hub := f.startHub("shop")
	reported := func() bool { return hub.Report().GetListenFailure() != "" }
	shop := f.startMember("shop", hub.address(), echo("shop"))
	await(t, "the failure", reported)
	shop.stop()
	await(t, "the failure to end", func() bool { return !reported() })
}

func TestMemberParksThroughAnHTTPProxy(t *testing.T) {
	const name = "hub.invalid:15443" // loopback addresses never use a proxy
	f := newFederation(t, "shop")
	hub := f.startHub("shop")
	proxy := listen(t, func(client *net.TCPConn) {
		r, err := http.ReadRequest(bufio.NewReader(client))
		if err != nil || r.Method != http.MethodConnect || r.Host != name {
			return
		}
		if server, err := dialGateway(t.Context(), hub.address()); err == nil {
			_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
			join(t.Context(), client, server, nil)
		}
	})
	t.Setenv("HTTPS_PROXY", "http://"+proxy.String())
	t.Setenv("NO_PROXY", "other.invalid")
	shop := f.startMember("shop", name, echo("shop"))
	defer shop.stop() // before the proxy ends
	hub.awaitTunnel("shop", true)
	f.expectServed("shop", 20)
}

func TestOneHubCarriesTheMostMembers(t *testing.T) {
	var names []mesh.ClusterName // not in parallel: the handshakes would delay other tests' clients
	for i := range tunnels.MaxMembers {
		names = append(names, mesh.ClusterName(fmt.Sprintf("shop-%03d", i)))
	}
	f := newFederation(t, names...)
	hub := f.startHub(names...)
	for _, name := range names {
		f.startMember(name, hub.address(), echo(name))
	}
	for _, name := range names {
		hub.awaitParked(name, standing)
		hub.awaitTunnel(name, true)
	}
	for _, name := range names {
		f.expectServed(name, 1)
	}
}

func TestApplyLeadsEnvoyToTheAgentAndFollowsRemoval(t *testing.T) {
	t.Parallel()
	hub := newFederation(t, "shop").startHub("shop")
	resource, _ := hub.apply().Get(xds.ClusterType, tunnels.Cluster)
	cluster := &clusterv3.Cluster{}
	if err := resource.Body.UnmarshalTo(cluster); err != nil {
		t.Fatal(err)
	}
	at := cluster.GetLoadAssignment().GetEndpoints()[0].GetLbEndpoints()[0].GetEndpoint().GetAddress().GetSocketAddress()
	if got := fmt.Sprint(at.GetAddress(), ":", at.GetPortValue()); got != hub.address() || cluster.GetMetadata() != nil {
		t.Errorf("Envoy gets %v, want the endpoint %s and no metadata", cluster, hub.address())
	}
	if _, has := hub.Apply(xds.State{}).Get(xds.ClusterType, tunnels.Cluster); has || hub.Report() != nil {
		t.Errorf("without tunnels: cluster %t and report %v, want neither", has, hub.Report())
	}
}
