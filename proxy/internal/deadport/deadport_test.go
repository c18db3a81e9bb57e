package deadport

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/internal/testport"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

func listen(t *testing.T, address string) (stop func()) {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	stop = func() { _ = l.Close() }
	t.Cleanup(stop)
	return stop
}

func TestListenerIsFoundWhereConnectionsArrive(t *testing.T) {
	var kernel listeners
	defer kernel.close()
	for host, want := range map[string]bool{"127.0.0.1": true, "": true, "127.0.0.2": false} {
		address := testport.Reserve(t)
		stop := listen(t, fmt.Sprintf("%s:%d", host, address.Port()))
		if got, err := kernel.has(address); got != want || err != nil {
			t.Errorf("a listener on host %q: has(%s) = %v, %v; want %v", host, address, got, err, want)
		}
		stop()
		if got, err := kernel.has(address); got || err != nil {
			t.Errorf("a closed listener on host %q: has(%s) = %v, %v", host, address, got, err)
		}
	}
}

// sidecarState has an Envoy cluster and a filter chain for each port. Port 80 is HTTP.
func sidecarState(t *testing.T, application ports) xds.State {
	resource := func(name string, m proto.Message) xds.Resource {
		r, err := xds.New(name, m)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	var clusters []xds.Resource
	byPort := map[string]*matcherv3.Matcher_OnMatch{}
	for port, at := range application {
		address := &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
			Address: at.Addr().String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(at.Port())},
		}}}
		endpoint := &endpointv3.LbEndpoint{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: address}}}
		c := &clusterv3.Cluster{Name: inboundPrefix + port + "||", LoadAssignment: &endpointv3.ClusterLoadAssignment{
			Endpoints: []*endpointv3.LocalityLbEndpoints{{LbEndpoints: []*endpointv3.LbEndpoint{endpoint}}},
		}}
		if port == "80" {
			c.TypedExtensionProtocolOptions = map[string]*anypb.Any{"http": {}}
		}
		clusters = append(clusters, resource(c.Name, c))
		byPort[port] = &matcherv3.Matcher_OnMatch{OnMatch: &matcherv3.Matcher_OnMatch_Action{Action: &xdscorev3.TypedExtensionConfig{Name: port}}}
	}
	l := &listenerv3.Listener{FilterChainMatcher: &matcherv3.Matcher{MatcherType: &matcherv3.Matcher_MatcherTree_{
		MatcherTree: &matcherv3.Matcher_MatcherTree{
			TreeType: &matcherv3.Matcher_MatcherTree_ExactMatchMap{ExactMatchMap: &matcherv3.Matcher_MatcherTree_MatchMap{Map: byPort}},
		},
	}}}
	return xds.State{}.Apply(xds.ClusterType, clusters, nil).Apply(xds.ListenerType, []xds.Resource{resource(mesh.InboundListener, l)}, nil)
}

func closedIn(t *testing.T, state xds.State) (closed []string) {
	r, _ := state.Get(xds.ListenerType, mesh.InboundListener)
	l := &listenerv3.Listener{}
	if err := r.Body.UnmarshalTo(l); err != nil {
		t.Fatal(err)
	}
	for port, choice := range l.FilterChainMatcher.GetMatcherTree().GetExactMatchMap().Map {
		if choice.GetAction().Name == noChain {
			closed = append(closed, port)
		}
	}
	return closed
}

func TestPortIsClosedWhileItsListenerIsGone(t *testing.T) {
	application := map[string]netip.AddrPort{"80": testport.Reserve(t), "5432": testport.Reserve(t), "6379": testport.Reserve(t)}
	state, g := sidecarState(t, application), New(slog.New(slog.DiscardHandler))
	var kernel listeners
	defer kernel.close()
	g.Apply(state)
	step := func(when string, want ...string) {
		t.Helper()
		g.check(&kernel)
		if got := closedIn(t, g.Apply(state)); !slices.Equal(got, want) {
			t.Errorf("%s: closed ports %v, want %v", when, got, want)
		}
	}
	step("the application has not started")
	stopHTTP, stopTCP := listen(t, application["80"].String()), listen(t, application["5432"].String())
	step("it listens on two ports")
	stopHTTP()
	stopTCP()
	step("it has died", "5432")
	step("it stays dead", "5432")

	listen(t, application["5432"].String())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	done := make(chan error)
	go func() { done <- g.Run(ctx) }()
	for range g.Watch(ctx) {
		if len(closedIn(t, g.Apply(state))) == 0 {
			cancel()
		}
	}
	cancel()
	if err := <-done; len(closedIn(t, g.Apply(state))) > 0 {
		t.Errorf("the port stays closed after the application has restarted: %v", err)
	}
}
