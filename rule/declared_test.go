package rule

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestExportedRouteBeatsOnlyThirdNamespaces(t *testing.T) {
	service := mesh.ServiceName{Namespace: "shop", Name: "web"}
	hosts := []mesh.Host{service.LocalHost()}
	for namespace, want := range map[string]mesh.ClusterName{"lab": "west", "shop": "", "client": "", "root": ""} {
		local := &Traffic{Origin: Origin{Object: mesh.ObjectName{Namespace: namespace}}, Hosts: hosts}
		h := Host{
			Name: service.ClusterSetHost(), Service: service, Root: "root", Owner: "west",
			Rules:     &Set{Traffic: []Written[Traffic]{{hosts[0], local}}},
			Producers: []*Producer{{Cluster: "west", Traffic: []*Traffic{{Hosts: hosts}}}},
		}
		if got := h.For("client").Producer; got != want {
			t.Errorf("with a route in %s: the routes are from %q, want %q", namespace, got, want)
		}
		if h.Producers[0].Traffic = nil; h.For("client").Traffic != local {
			t.Errorf("the route in %s does not apply although none is exported", namespace)
		}
	}
}

func TestHashedGlobalNameKeepsItsClusterFirst(t *testing.T) {
	service := mesh.ServiceName{Namespace: "shop", Name: "web"}
	hashed := &Policy{Origin: Origin{Object: mesh.ObjectName{Namespace: "shop"}}, Settings: Settings{Balance: &Part{Route: Fragment{1}}}}
	for name, global := range map[mesh.Host]bool{service.LocalHost(): true, service.ClusterSetHost(): false} {
		h := Host{Name: name, Service: service, Global: global, Rules: &Set{Policies: []Written[Policy]{{name, hashed}}}}
		rules := h.For("shop")
		if order := rules.Settings(80, "", "east").Order(true); order.Mixes() == global || order.PrefersZone() {
			t.Errorf("%s: got %+v", name, order)
		}
	}
}
