package inuse

import (
	"fmt"
	"slices"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

var services = []string{"cart", "front", "pay"}

func shop(name string) mesh.ServiceName { return mesh.ServiceName{Namespace: "shop", Name: name} }

func routeTo(from, to mesh.Host) *rule.Traffic {
	return &rule.Traffic{Hosts: []mesh.Host{from}, HTTP: []rule.HTTP{{Targets: []rule.Target{{Host: to}}}}}
}

// export has the member of that name export the service of that name. The routes of front lead to pay.
func export(name string, change func(*mesh.Catalogue)) mesh.Update {
	member := mesh.ClusterName(name)
	s := &mesh.ExportedService{Name: shop(name), Ports: []mesh.Port{{Name: "http", Number: 80, Protocol: mesh.HTTP}}, Served: true}
	if name == "front" {
		s.Producer = &rule.Producer{Cluster: member, Traffic: []*rule.Traffic{routeTo(shop(name).LocalHost(), shop("pay").LocalHost())}}
	}
	c := &mesh.Catalogue{Cluster: member, Reachable: true, StandIns: true, Services: map[mesh.ServiceName]*mesh.ExportedService{s.Name: s}}
	if change != nil {
		change(c)
	}
	return mesh.SetRemote{Cluster: member, Catalogue: c}
}

func large() world.Folded {
	trust := &mesh.Trust{Federation: "fed.test", Self: "c0"}
	for i := range peering.DefaultFullMesh {
		trust.Members = append(trust.Members, mesh.Member{Name: mesh.ClusterName(fmt.Sprint("c", i))})
	}
	updates := []mesh.Update{mesh.SetTrust{Trust: trust}}
	for _, name := range services {
		trust.Members = append(trust.Members, mesh.Member{Name: mesh.ClusterName(name), Namespaces: []string{"*"}, Gateways: []mesh.Gateway{{}}})
		updates = append(updates, export(name, nil))
	}
	return world.Folded{}.Apply(updates...)
}

func TestServicesInUse(t *testing.T) {
	cart := shop("cart")
	object := func(kind string, o *rule.Object) mesh.Update {
		o.Name = mesh.ObjectName{Kind: kind, Namespace: "shop", Name: "example"}
		return mesh.SetObject{Name: o.Name, Value: o}
	}
	edgePorts := immutable.From(map[mesh.ServiceName]*mesh.EdgePorts{cart: {}})
	withEdge := func(s *world.Snapshot) { s.EdgePorts, s.Edges = edgePorts, []*mesh.Workload{{}} }
	for what, test := range map[string]struct {
		loaded mesh.Host
		all    bool
		update mesh.Update
		edit   func(*world.Snapshot)
		want   []string
	}{
		"nothing":                  {},
		"a loaded host":            {loaded: cart.ClusterSetHost(), want: []string{"cart"}},
		"its local name":           {loaded: cart.LocalHost()},
		"an exported route":        {loaded: shop("front").ClusterSetHost(), want: []string{"front", "pay"}},
		"a sidecar with all hosts": {all: true, want: services},
		"a global name": {loaded: cart.LocalHost(), want: []string{"cart"}, edit: func(s *world.Snapshot) {
			s.Global = immutable.From(map[mesh.ServiceName]*struct{}{cart: {}})
		}},
		"a local route": {
			update: object(config.KindVirtualService, &rule.Object{Traffic: routeTo("shop.example.com", cart.ClusterSetHost())}),
			want:   []string{"cart"},
		},
		"an authorizer": {want: []string{"cart"}, edit: func(s *world.Snapshot) {
			s.Mesh = &rule.Mesh{Authorizers: map[string]*rule.Authorizer{"a": {Server: rule.Target{Host: cart.ClusterSetHost()}}}}
		}},
		"a headless import": {
			update: export("cart", func(c *mesh.Catalogue) { c.Services[cart].Traits = &mesh.Traits{Headless: true} }), want: []string{"cart"},
		},
		"an edge port without an edge proxy": {edit: func(s *world.Snapshot) { s.EdgePorts = edgePorts }},
		"an edge port without connections":   {edit: withEdge},
		"an edge port with a connection":     {edit: withEdge, loaded: cart.ClusterSetHost(), want: []string{"cart"}},
	} {
		t.Run(what, func(t *testing.T) {
			folded, loaded, all := large(), map[mesh.Host]bool{}, false
			snapshot := folded.Snapshot()
			tracker := newTracker(Config{
				Snapshot: func() *world.Snapshot { return snapshot }, Loaded: func() (map[mesh.Host]bool, bool) { return loaded, all },
			})
			tracker.step()
			if test.update != nil {
				folded = folded.Apply(test.update)
			}
			if snapshot = new(*folded.Snapshot()); test.edit != nil {
				test.edit(snapshot)
			}
			loaded[test.loaded], all = true, test.all
			changed, uses := tracker.step(), tracker.uses()
			got := slices.DeleteFunc(slices.Clone(services), func(name string) bool { return !uses(name, "shop", name) })
			if !slices.Equal(got, test.want) || changed != (len(test.want) > 0) {
				t.Errorf("in use: %v, reported as a change: %t; want %v", got, changed, test.want)
			}
		})
	}
}

func TestFirstLoadWaitsOnlyForIdleExporters(t *testing.T) {
	idle := export("pay", func(c *mesh.Catalogue) { c.Reachable = false })
	lost := export("pay", func(c *mesh.Catalogue) { c.Reachable, c.Lost = false, true })
	for what, test := range map[string]struct {
		update mesh.Update
		host   mesh.Host
		want   bool
	}{
		"a stream is open":        {export("pay", nil), shop("pay").ClusterSetHost(), false},
		"the exporter is idle":    {idle, shop("pay").ClusterSetHost(), true},
		"a route leads to it":     {idle, shop("front").ClusterSetHost(), true},
		"another exporter's host": {idle, shop("cart").ClusterSetHost(), false},
		"a local name":            {idle, shop("pay").LocalHost(), false},
		"the exporter is down":    {lost, shop("pay").ClusterSetHost(), false},
	} {
		if got := Unconfirmed(large().Apply(test.update).Snapshot(), test.host); got != test.want {
			t.Errorf("%s: the load of %s waits: %t, want %t", what, test.host, got, test.want)
		}
	}
}

func TestFirstLoadDoesNotWaitIfAnotherExporterIsKnownToServe(t *testing.T) {
	pay, idle := shop("pay"), export("pay", func(c *mesh.Catalogue) { c.Reachable = false })
	for what, test := range map[string]struct {
		healthy       uint32
		drained, want bool
	}{
		"it has a ready pod": {healthy: 1},
		"it has none":        {want: true},
		"it is drained":      {healthy: 1, drained: true, want: true},
	} {
		other := export("cart", func(c *mesh.Catalogue) {
			s := *c.Services[shop("cart")]
			s.Name, s.Slots = pay, []mesh.Slot{{Healthy: test.healthy, Total: 1}}
			c.Services[pay], c.Drained = &s, test.drained
		})
		if got := Unconfirmed(large().Apply(idle, other).Snapshot(), pay.ClusterSetHost()); got != test.want {
			t.Errorf("%s: the load waits: %t, want %t", what, got, test.want)
		}
	}
}
