package translate_test

import (
	"slices"
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// Envoy keeps the connections of a filter chain if that chain stays the same, and all of the listener but its chains.
func TestSecondServiceKeepsFilterChains(t *testing.T) {
	port := func(protocol mesh.Protocol, n uint32) mesh.Port {
		return mesh.Port{Number: n, TargetPort: n, Protocol: protocol}
	}
	unnamed := func(n uint32) mesh.Port { return mesh.Port{Number: n, TargetPort: n, Protocol: mesh.TCP, Detect: true} }
	s := newLab(t).cluster("east", podIP(1))
	selector := s.Config.Services[reviews].Selector
	listener := func(ports ...mesh.Port) (*listenerv3.Listener, []*listenerv3.FilterChain) {
		clear(s.Config.Services)
		for i, p := range ports {
			name := []mesh.ServiceName{reviews, payroll}[i]
			s.Config.Services[name] = &mesh.Service{Name: name, Selector: selector, Ports: []mesh.Port{p}}
		}
		proxy, l := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "east-0"}, &listenerv3.Listener{}
		r, _ := Generate(s, proxy, testOptions).Get(xds.ListenerType, mesh.InboundListener)
		if err := r.Body.UnmarshalTo(l); err != nil {
			t.Fatal(err)
		}
		chains := l.FilterChains
		l.FilterChains, l.FilterChainMatcher = nil, nil
		return l, chains
	}
	for _, mode := range []string{"STRICT", "PERMISSIVE"} {
		s.Config.Rules = compiled(t, security("PeerAuthentication", "shop", "default", "{mtls: {mode: "+mode+"}}"))
		pairs := [][2]mesh.Port{{unnamed(80), port(mesh.HTTP, 80)}, {port(mesh.HTTP, 80), port(mesh.GRPC, 80)}}
		firsts := []mesh.Port{port(mesh.TCP, 5432), port(mesh.TCP, 80), port(mesh.HTTP, 80), port(mesh.GRPC, 80), unnamed(80)}
		for _, first := range firsts {
			for _, second := range []mesh.Port{first, unnamed(80), unnamed(90), port(mesh.HTTP, 90), port(mesh.GRPC, 90)} {
				pairs = append(pairs, [2]mesh.Port{first, second})
			}
		}
		for _, pair := range pairs {
			before, oldChains := listener(pair[0])
			after, newChains := listener(pair[:]...)
			if !proto.Equal(before, after) {
				t.Errorf("%s, %+v: the listener is replaced", mode, pair)
			}
			for _, old := range oldChains {
				if !slices.ContainsFunc(newChains, func(c *listenerv3.FilterChain) bool { return proto.Equal(old, c) }) {
					t.Errorf("%s, %+v: chain %s is replaced", mode, pair, old.Name)
				}
			}
		}
	}
}

func TestGRPCWorksOnAPortNamedHTTP(t *testing.T) {
	parallel(t)
	l := newLab(t)
	east := l.cluster("east", l.podIP(1))
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
	app, _ := l.grpcApp("east-0")
	l.apps = map[uint32]string{httpPort: app}
	l.server(east, 0)
	if by, failed := l.calls(l.client(east)[translate.RouteName(reviews.LocalHost(), 8080)], 3); by["east-0"] != 3 {
		t.Errorf("served by %v, failed: %v", by, failed)
	}
}
