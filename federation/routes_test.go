//go:build integration

package federation

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/rotation"
)

// firewall decides which cluster may dial which, and how fast it then reads.
type firewall struct {
	t *testing.T
	// bytesPerSecond limits each connection; 0 does not.
	bytesPerSecond int

	mu       sync.Mutex
	clusters map[mesh.ClusterName]*cluster
	denied   map[[2]mesh.ClusterName]bool
}

// newFirewall founds a federation with the authority cluster hub. Each rule is "from>to".
func newFirewall(t *testing.T, deny ...string) (*firewall, *cluster) {
	t.Parallel()
	f := &firewall{t: t, clusters: map[mesh.ClusterName]*cluster{}}
	f.deny(deny...)
	hub := f.start("hub")
	request := membership.FoundRequest{Cluster: "hub", Federation: "fed.test", Gateways: []string{hub.gateway}}
	if _, err := hub.core.Membership().Found(request); err != nil {
		t.Fatal(err)
	}
	return f, hub
}

func (f *firewall) deny(rules ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.denied = map[[2]mesh.ClusterName]bool{}
	for _, rule := range rules {
		from, to, _ := strings.Cut(rule, ">")
		f.denied[[2]mesh.ClusterName{mesh.ClusterName(from), mesh.ClusterName(to)}] = true
	}
}

func (f *firewall) start(name mesh.ClusterName) *cluster {
	c := start(f.t)
	c.until("its first state", func() bool { return c.synced[mesh.SourceTrust] && c.synced[mesh.SourceRemote] })
	c.core.dialer.Connect = func(ctx context.Context, gateway netip.AddrPort) (net.Conn, error) {
		f.mu.Lock()
		denied := false
		for to, other := range f.clusters {
			denied = denied || other.gateway == gateway.String() && f.denied[[2]mesh.ClusterName{name, to}]
		}
		f.mu.Unlock()
		if denied {
			return nil, errors.New("denied by the firewall")
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", gateway.String())
		if err != nil || f.bytesPerSecond == 0 {
			return conn, err
		}
		return throttled{conn, f.bytesPerSecond}, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.clusters[name] = c
	return c
}

func (f *firewall) join(name mesh.ClusterName, withGateway bool) *cluster {
	f.t.Helper()
	c := f.start(name)
	token, _, err := f.clusters["hub"].core.Membership().CreateToken(join.Grant{Cluster: name, Namespaces: []string{"shop"}})
	if err != nil {
		f.t.Fatal(err)
	}
	request := membership.JoinRequest{Token: token}
	if withGateway {
		request.Gateways = []string{c.gateway}
	}
	if _, err := c.core.Membership().Join(f.t.Context(), request); err != nil {
		f.t.Fatal(err)
	}
	return c
}

type throttled struct {
	net.Conn
	bytesPerSecond int
}

func (c throttled) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 1024)])
	time.Sleep(time.Duration(n) * time.Second / time.Duration(c.bytesPerSecond))
	return n, err
}

// streamVia waits for the stream of a member's catalogue by one route.
func (c *cluster) streamVia(member, via mesh.ClusterName) {
	c.t.Helper()
	c.until(fmt.Sprintf("a stream of %s via %q", member, via), func() bool {
		return c.remote[member] != nil && slices.ContainsFunc(c.core.Streams(), func(s streams.PeerStatus) bool {
			return s.Cluster == member && s.Connected && s.Via == via
		})
	})
}

func (c *cluster) allReady() bool {
	return !slices.ContainsFunc(c.core.Members(), func(p gossip.Peer) bool { return p.State != gossip.Ready })
}

func rotateAll(t *testing.T, all ...*cluster) {
	t.Helper()
	begun, err := all[0].core.Membership().Authority().Rotate(rotation.Rotation{})
	if err != nil {
		t.Fatal(err)
	}
	if course := over(t, all, begun.ID); len(course.Lost) > 0 {
		t.Errorf("the rotation cut off %+v", course.Lost)
	}
	for _, c := range all {
		c.until("the new root", func() bool { return c.core.Membership().Issuing().Root == begun.To })
	}
}

func exportingTo(to ...mesh.ClusterName) catalog.View {
	v := exporting()
	service := *v.Services.At(reviews)
	service.Export = &mesh.Export{To: to}
	v.Services = immutable.From(map[mesh.ServiceName]*mesh.Service{reviews: &service})
	return stand(v, 1)
}

func TestMembersThatOnlyDialOut(t *testing.T) {
	f, hub := newFirewall(t)
	shop, kiosk := f.join("shop", false), f.join("kiosk", false)
	hub.export(exportingTo())
	shop.export(exportingTo())
	shop.streamVia("hub", "")
	hub.streamVia("shop", "shop")
	hub.streamVia("kiosk", "kiosk")
	shop.streamVia("kiosk", "hub")
	kiosk.streamVia("shop", "hub")
	shop.until("the import", func() bool { return shop.remote["hub"].Services[reviews] != nil })
	hub.until("the health summary of shop", func() bool { return hub.core.Telling()["shop"].Pulse != nil })
	rotateAll(t, hub, shop, kiosk)
	for _, c := range []*cluster{hub, shop, kiosk} {
		c.until("ready members", func() bool { return c.allReady() && c.check("streams").Status == health.OK })
	}
	if found := shop.core.LeftOut()["shop"]; len(found) != 1 || found[0].Code != mesh.CodeExportNoInbound {
		t.Errorf("findings of an export without a gateway: %+v", found)
	}
	hub.until("no import from shop", func() bool { return len(hub.remote["shop"].Services) == 0 })
}

func TestSpokesThatReachOnlyTheHub(t *testing.T) {
	f, hub := newFirewall(t, "a>b", "b>a")
	a, b := f.join("a", true), f.join("b", true)
	b.export(exportingTo("hub"))
	a.streamVia("b", "hub")
	b.streamVia("a", "hub")
	rotateAll(t, hub, a, b)
	a.until("ready members", func() bool { return a.allReady() && a.check("streams").Status == health.OK })

	// The relay carries the catalogue, but no request, so b must not attract any.
	b.export(exportingTo())
	a.until("b is lost", func() bool { return a.remote["b"].Lost && !a.remote["b"].Reachable && !a.allReady() })
	if check := a.check("streams"); check.Status == health.OK || !contains(check.Hint, "--to") {
		t.Errorf("check of an exporter that cannot be reached: %+v", check)
	}

	f.deny()
	a.streamVia("b", "")
	a.until("b is back", func() bool { return !a.remote["b"].Lost && a.remote["b"].Reachable && a.allReady() })
}

func TestOneWayFederation(t *testing.T) {
	f, hub := newFirewall(t, "west>hub")
	west := f.join("west", true)
	hub.export(exportingTo())
	west.streamVia("hub", "hub")
	rotateAll(t, hub, west) // needs documents, reports and a renewal

	hub.until("the warning", func() bool { return hub.check("inbound").ID != "" })
	west.until("the warning", func() bool { return west.check("outbound").ID != "" })
	if check := hub.check("inbound"); !contains(check.Message, "west") || !contains(check.Hint, "isthmus cluster set-gateway") {
		t.Errorf("check on the cluster that cannot be reached: %+v", check)
	}
	if check := west.check("outbound"); !contains(check.Message, "firewall") || !contains(check.Hint, "set-gateway --for hub") {
		t.Errorf("check on the cluster that cannot dial: %+v", check)
	}
	if found := hub.core.LeftOut()["hub"]; len(found) != 1 || found[0].Code != mesh.CodeExportNoInbound {
		t.Errorf("findings of an export that no member can reach: %+v", found)
	}

	f.deny()
	west.streamVia("hub", "")
	hub.until("no warning", func() bool { return hub.check("inbound").ID == "" && len(hub.core.LeftOut()["hub"]) == 0 })
	west.until("no warning", func() bool { return west.check("outbound").ID == "" })
}

// The catalogue takes longer than the publisher's keepalive interval and timeout together.
func TestCatalogueOverSlowLink(t *testing.T) {
	f, hub := newFirewall(t)
	f.bytesPerSecond = 5000
	v, services := exporting(), map[mesh.ServiceName]*mesh.Service{}
	for i := range 900 {
		service := *v.Services.At(reviews)
		service.Name.Name = fmt.Sprintf("inventory-service-%d", i)
		services[service.Name] = &service
	}
	v.Services = immutable.From(services)
	hub.export(v)
	west := f.join("west", true)
	arrived := func() bool {
		for _, s := range west.core.Streams() {
			if s.LastError != "" {
				t.Fatalf("the stream ended: %s", s.LastError)
			}
		}
		return west.remote["hub"] != nil && len(west.remote["hub"].Services) == len(services)
	}
	keepaliveOver := time.Now().Add(20 * time.Second)
	west.until("the end of the keepalive", func() bool { return arrived() || time.Now().After(keepaliveOver) })
	west.until("the catalogue", arrived)
}

func TestRelayRefuses(t *testing.T) {
	f, hub := newFirewall(t)
	a, _ := f.join("a", true), f.join("b", true)
	a.streamVia("hub", "")
	hub.streamVia("b", "")
	connect := func(first *peerrpc.Frame) codes.Code {
		stream, err := peerrpc.NewRelayClient(a.core.Connection("hub")).Connect(t.Context())
		if err == nil {
			err = stream.Send(first)
		}
		if err == nil {
			_, err = stream.Recv()
		}
		return status.Code(err)
	}
	for name, first := range map[string]*peerrpc.Frame{
		"an address": {Member: hub.gateway}, "the caller": {Member: "a"}, "no member": {}, "a call that was not requested": {CallBack: 1},
	} {
		if got := connect(first); got != codes.NotFound {
			t.Errorf("connecting to %s: %v, want NotFound", name, got)
		}
	}
	opened := 0
	for opened < 100 && connect(&peerrpc.Frame{Member: "b"}) == codes.OK {
		opened++
	}
	if opened < 32 || opened == 100 {
		t.Errorf("one member opened %d relayed connections, want a limit of 32 at a time", opened)
	}
	hub.streamVia("b", "")
}
