package build

import (
	"strings"
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// TestBothRootsConfigureProxiesAlike: an object in istio-system gives sidecars and gateways what it gives them in isthmus-system.
func TestBothRootsConfigureProxiesAlike(t *testing.T) {
	for kind, spec := range map[string]string{
		"Telemetry":             "{tracing: [{randomSamplingPercentage: 50}]}",
		"RequestAuthentication": "{jwtRules: [{issuer: a, jwksUri: 'https://a.example/keys'}]}",
		"RateLimit":             "{limits: [{requests: 1}]}",
	} {
		state := world.Folded{}.Apply(shopBase(t)...).Apply(stored(t, "Gateway", "shop/g", 1, "{servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*']}]}"))
		for _, id := range []mesh.ProxyID{{Kind: mesh.Sidecar, Namespace: "shop", Instance: "w1"}, {Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "ingress"}} {
			with := func(updates ...mesh.Update) map[string]string {
				has, _ := From(state.Apply(updates...).Snapshot(), options).For(id, Own{})
				return content(has)
			}
			changed := func(namespace string) map[string]bool { // versions differ, because the object's name is in some
				out, without := map[string]bool{}, with()
				for name, version := range with(stored(t, kind, namespace+"/a", 1, spec)) {
					if without[name] != version {
						out[name] = true
					}
				}
				return out
			}
			want, got := changed(mesh.SystemNamespace), changed(mesh.IstioNamespace)
			if diff := cmp.Diff(want, got); diff != "" || len(want) == 0 {
				t.Errorf("%s changes %d resources of %s: -isthmus-system +istio-system:\n%s", kind, len(want), id, diff)
			}
		}
	}
}

// TestServerNameHasOneChain: Envoy rejects a listener in which two chains match the same SNI, which would freeze the port for
// all namespaces. A wildcard server's route therefore yields to the server that lists the name.
func TestServerNameHasOneChain(t *testing.T) {
	server := func(host string) string {
		return "{servers: [{port: {number: 443, name: tls, protocol: TLS}, hosts: ['" + host + "'], tls: {mode: PASSTHROUGH}}]}"
	}
	const route = "{hosts: [www.example.com], gateways: [g], tls: [{match: [{sniHosts: [www.example.com]}], route: [{destination: {host: web}}]}]}"
	state := world.Folded{}.Apply(shopBase(t)...).Apply(
		stored(t, "Gateway", "aaa/g", 1, server("*.example.com")), stored(t, "Gateway", "shop/g", 2, server("www.example.com")),
		stored(t, "VirtualService", "shop/v", 3, route), stored(t, "VirtualService", "aaa/v", 4, route))
	has, _ := From(state.Snapshot(), options).For(mesh.ProxyID{Kind: mesh.Ingress, Namespace: mesh.SystemNamespace, Instance: "ingress"}, Own{})
	r, ok := has.Get(xds.ListenerType, "0.0.0.0_443")
	listener := &listenerv3.Listener{}
	if !ok || r.Body.UnmarshalTo(listener) != nil {
		t.Fatal("port 443 has no listener")
	}
	if chains := listener.FilterChains; len(chains) != 1 || !strings.Contains(chains[0].Name, ".shop/") {
		t.Errorf("got chains %v, want only shop's", chains)
	}
}
