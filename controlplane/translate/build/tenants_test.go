package build

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// stored compiles one object as a registry would deliver it; id is NAMESPACE/NAME, and a lower age is older.
func stored(t rapid.TB, kind, id string, age int, spec string) mesh.SetObject {
	t.Helper()
	o := compiled(kind, id, age, spec)
	if config.HasError(o.Findings) {
		t.Fatalf("%s %s: %+v", kind, spec, o.Findings)
	}
	return o
}

// compiled is stored for an object that may be invalid.
func compiled(kind, id string, age int, spec string) mesh.SetObject {
	k, _ := config.KindNamed(kind)
	namespace, name, _ := strings.Cut(id, "/")
	o := config.Object{Kind: kind, Namespace: namespace, Name: name, Created: int64(age),
		JSON: fmt.Appendf(nil, "apiVersion: %s\nkind: %s\nmetadata: {name: %s, namespace: %s}\nspec: %s\n", k.APIVersion(), k.Written(), name, namespace, spec)}
	value, findings := config.Compile(o)
	return mesh.SetObject{Name: o.ID(), Value: value, Findings: findings}
}

// shopBase is a cluster with one workload in each tenant namespace, an ingress gateway, and shop's Services: web at a cluster
// IP, and db, which is headless.
func shopBase(t rapid.TB) []mesh.Update {
	const spec = "{selector: {app: x}, ports: [{name: http, port: 80}]}"
	web, db := stored(t, "Service", "shop/web", 1, spec), stored(t, "Service", "shop/db", 1, spec)
	web.Value.(*mesh.Service).Address, db.Value.(*mesh.Service).Headless = netip.MustParseAddr("10.96.0.7"), true
	out := append(base(), web, db, mesh.SetWorkload{Workload: ingressWorkload("ingressgateway", "")}, mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{
		"pay.example.com": netip.MustParseAddr("240.240.0.1"), "other.example.com": netip.MustParseAddr("240.240.0.2"),
		"*.example.com": netip.MustParseAddr("240.240.0.3"), "*.own.test": netip.MustParseAddr("240.240.0.4"),
		"api.own.test": netip.MustParseAddr("240.240.0.5"),
	}})
	for i, namespace := range []string{"shop", "bank", "aaa"} {
		out = append(out, mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: namespace, Name: "w1"}, Labels: map[string]string{"app": "x"}, ServiceAccount: "default", Ready: true,
			Address: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}),
		}})
	}
	return out
}

// anyTenantChange sets or deletes a contested object, or changes what decides between them.
func anyTenantChange(t *rapid.T) mesh.SetObject {
	var change mesh.SetObject
	switch rapid.IntRange(0, 9).Draw(t, "change") {
	case 0:
		change = stored(t, "MeshSettings", "isthmus-system/default", 1, rapid.SampledFrom([]string{
			"{defaultServiceExportTo: [.]}", "{defaultVirtualServiceExportTo: [.], defaultDestinationRuleExportTo: [.]}", "{rootNamespace: isthmus-system}",
			"{extensionProviders: [{name: a, envoyExtAuthzGrpc: {service: bank/pay.example.com, port: 80}}]}", "{trustDomainAliases: [old.example]}",
			"{hostOwners: {example.com: [shop]}}", "{hostOwners: {www.example.com: [aaa], pay.example.com: [bank]}}", "{hostOwners: {'*': []}}",
		}).Draw(t, "settings"))
	case 1:
		change = stored(t, "Service", "bank/late", 1, "{selector: {app: x}, ports: [{name: http, port: 80}]}")
		change.Value.(*mesh.Service).Address = netip.MustParseAddr(rapid.SampledFrom([]string{"192.0.2.99", "10.96.0.8"}).Draw(t, "cluster IP"))
	case 2:
		change = stored(t, "AuthorizationPolicy", "istio-system/p", 1, "{rules: [{from: [{source: {principals: [old.example/ns/istio-system/*]}}]}]}")
	default:
		namespace := rapid.SampledFrom([]string{"shop", "bank", "aaa", mesh.IstioNamespace}).Draw(t, "namespace")
		id := namespace + "/" + rapid.SampledFrom([]string{"o0", "o1"}).Draw(t, "name")
		change = anyObject(t, anyKind(t), id, rapid.IntRange(1, 4).Draw(t, "age"))
	}
	if rapid.IntRange(0, 4).Draw(t, "delete") == 0 {
		change.Value = nil
	}
	return change
}

// TestContestedStepsEqualFreshStart: stepping through changes, also one host at a time, gives every proxy what a restart
// gives it, whatever the order in which the restart reads the objects.
func TestContestedStepsEqualFreshStart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		first := slices.Concat(shopBase(t), platformAddresses(), tenantBase(t, "aaa"), tenantBase(t, "bank"))
		state := world.Folded{}.Apply(first...)
		settled := func() *world.Snapshot { // a restart forgets the servers that have just gone
			s := *state.Snapshot()
			s.Lingering = world.Snapshot{}.Lingering
			return &s
		}
		plan, slow := From(settled(), options), From(settled(), options)
		owns, changes := map[mesh.ProxyID]Own{}, []mesh.SetObject{}
		var fresh Plan
		same := func(what string, got xds.State, id mesh.ProxyID) {
			want, _ := fresh.For(id, Own{})
			if a, b := content(want), content(got); !maps.Equal(a, b) {
				t.Fatalf("%s: -restart +%s:\n%s", id, what, cmp.Diff(a, b))
			}
		}
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			change := anyTenantChange(t)
			changes = append(slices.DeleteFunc(changes, func(o mesh.SetObject) bool { return o.Name == change.Name }), change)
			objects := slices.Clone(first)
			for _, o := range changes {
				objects = append(objects, delivered(o))
			}
			state = state.Apply(delivered(change))
			plan, slow = plan.Step(settled()), slow.Advance(settled(), 1)
			fresh = From(world.Folded{}.Apply(rapid.Permutation(objects).Draw(t, "order")...).Snapshot(), options)
			for _, id := range append(clients(), edgeID) {
				var got xds.State
				got, owns[id] = plan.For(id, owns[id])
				same("steps", got, id)
			}
		}
		slow = slow.Step(settled())
		for _, id := range clients() {
			got, _ := slow.For(id, Own{})
			same("one host at a time", got, id)
		}
	})
}
