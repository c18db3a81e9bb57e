package build

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// anyCatalogue exports some services of namespace shop, each perhaps with a route to another.
func anyCatalogue(t *rapid.T) mesh.Update {
	c := &mesh.Catalogue{Cluster: "west", Services: map[mesh.ServiceName]*mesh.ExportedService{}}
	for _, short := range rapid.SliceOf(rapid.SampledFrom(serviceNames)).Draw(t, "exported") {
		name := mesh.ServiceName{Namespace: "shop", Name: short}
		e := &mesh.ExportedService{Name: name, Ports: []mesh.Port{{Name: "http", Number: 80, Protocol: mesh.HTTP}}, Served: true}
		e.Identities, e.Slots = []string{"shop/x"}, []mesh.Slot{{Healthy: rapid.Uint32Range(0, 2).Draw(t, "healthy"), Total: 2}}
		if rapid.Bool().Draw(t, "routed") {
			to := mesh.ServiceName{Namespace: "shop", Name: rapid.SampledFrom(serviceNames).Draw(t, "backend")}
			routes := &rule.Traffic{Hosts: []mesh.Host{name.LocalHost()}, HTTP: httpTo(rule.Target{Host: to.LocalHost()})}
			e.Producer = &rule.Producer{Cluster: "west", Traffic: []*rule.Traffic{routes}}
		}
		c.Services[name] = e
	}
	return mesh.SetRemote{Cluster: "west", Catalogue: c}
}

// anyGlobalChange changes what global names and the backends of routes depend on, mostly in one namespace.
func anyGlobalChange(t *rapid.T) mesh.Update {
	service := mesh.ServiceName{Namespace: "shop", Name: rapid.SampledFrom(serviceNames).Draw(t, "service")}
	object := func(kind, name string) mesh.ObjectName {
		return mesh.ObjectName{Kind: kind, Namespace: "shop", Name: name}
	}
	switch rapid.IntRange(0, 11).Draw(t, "kind") {
	case 0, 1:
		return mesh.SetObject{Name: object(config.KindService, service.Name), Value: &mesh.Service{
			Name: service, Selector: map[string]string{"app": rapid.SampledFrom([]string{"x", "y"}).Draw(t, "selector")},
			Ports:  []mesh.Port{{Name: "http", Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}},
			Global: rapid.SampledFrom([]*bool{nil, new(true), new(false)}).Draw(t, "global"),
		}}
	case 2:
		value := rapid.SampledFrom([]any{nil, &mesh.Export{}, &mesh.Export{RoutesFrom: []mesh.ClusterName{"west"}}}).Draw(t, "export")
		return mesh.SetObject{Name: object(config.KindServiceExport, service.Name), Value: value}
	case 3:
		value := rapid.SampledFrom([]any{nil, &mesh.Namespace{}, &mesh.Namespace{Global: true}}).Draw(t, "namespace")
		return mesh.SetObject{Name: object(config.KindNamespace, "shop"), Value: value}
	case 4:
		name := mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName}
		return mesh.SetObject{Name: name, Value: &rule.Object{Name: name, Mesh: &rule.Mesh{Global: rapid.Bool().Draw(t, "mesh-wide")}}}
	case 5:
		labels := rapid.SampledFrom([]map[string]string{nil, {}}).Draw(t, "labels")
		return mesh.SetNamespace{Name: rapid.SampledFrom([]string{"shop", "bank"}).Draw(t, "name"), Labels: labels}
	case 6:
		address := netip.AddrFrom4([4]byte{10, 96, service.Name[0], rapid.ByteRange(1, 2).Draw(t, "clusterset IP")})
		derived := object(config.KindService, service.Derived().Name)
		return mesh.SetObject{Name: derived, Value: &mesh.ClusterSetIP{Import: service, Address: address}}
	case 7:
		return anyCatalogue(t)
	case 8:
		return anyRule(t, service)
	}
	return anyUpdate(t)
}

func TestGlobalNamesAndBackendsAreIncremental(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		vips := map[mesh.Host]netip.Addr{}
		for i, short := range serviceNames {
			name := mesh.ServiceName{Namespace: "shop", Name: short}
			vips[name.LocalHost()] = netip.AddrFrom4([4]byte{240, 240, 's', byte(10 + i)})
			vips[name.ClusterSetHost()] = netip.AddrFrom4([4]byte{240, 240, 's', byte(20 + i)})
		}
		history := append(base(), mesh.SetVIPs{VIPs: vips}, anyCatalogue(t))
		history = append(history, rapid.SliceOfN(rapid.Custom(anyGlobalChange), 5, 15).Draw(t, "start")...)
		state := world.Folded{}.Apply(history...)
		plan, had := From(state.Snapshot(), options), map[mesh.ProxyID]Selection{}
		slow, demand := plan, demandOf("a.shop.svc.cluster.local", "b.shop.svc.clusterset.local")
		for range rapid.IntRange(1, 8).Draw(t, "steps") {
			history = append(history, anyGlobalChange(t))
			state = state.Apply(history[len(history)-1])
			s, whole := state.Snapshot(), world.Folded{}.Apply(history...).Snapshot()
			if got, want := slices.Collect(s.Global.Keys()), slices.Collect(whole.Global.Keys()); !sameNames(got, want) {
				t.Fatalf("global names are %v, but %v from scratch", got, want)
			}
			plan, slow = plan.Step(s), slow.Advance(s, 1)
			fresh := From(s, options)
			samePlans(t, fresh, plan)
			for _, id := range clients()[1:3] {
				want, _ := fresh.Select(id, demand, Selection{})
				got, selection := plan.Select(id, demand, had[id])
				sameStates(t, id, want, withoutRetained(t, got, want))
				checkSelection(t, plan, id, got, selection)
				had[id] = selection
			}
		}
		samePlans(t, plan, slow.Step(state.Snapshot()))
	})
}

func sameNames(a, b []mesh.ServiceName) bool {
	slices.SortFunc(a, mesh.ServiceName.Compare)
	slices.SortFunc(b, mesh.ServiceName.Compare)
	return slices.Equal(a, b)
}

func samePlans(t *rapid.T, want, got Plan) {
	for _, id := range clients() {
		a, _ := want.For(id, Own{})
		b, _ := got.For(id, Own{})
		sameStates(t, id, a, b)
	}
}

func sameStates(t *rapid.T, id mesh.ProxyID, want, got xds.State) {
	if a, b := content(want), content(got); !maps.Equal(a, b) {
		t.Fatalf("%s: -from scratch +incremental:\n%s", id, cmp.Diff(a, b))
	}
}
