package build

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	ipv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/input_matchers/ip/v3"
	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// shopAddresses are those that shop's clients rely on. The value is set if the platform assigned the address.
var shopAddresses = map[string]bool{
	"192.0.2.99":   false, // in a ServiceEntry
	"192.0.2.98":   false, // in a WorkloadEntry
	"198.51.100.7": false, // in a ServiceEntry's range
	"10.96.0.7":    true,  // a cluster IP
	"10.96.0.9":    true,  // a clusterset IP
	"10.96.0.10":   true,  // the cluster IP of a Service outside the mesh
	"10.0.0.1":     true,  // a pod with a sidecar
	"10.0.0.9":     true,  // a pod without
	"10.0.0.10":    true,  // the control plane's pod
}

var shopClient = mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "w1"}

// platformAddresses adds the assigned addresses that shopBase lacks, and an edge proxy.
func platformAddresses() []mesh.Update {
	ip := netip.MustParseAddr
	service := func(name string, value any) mesh.Update {
		return mesh.SetObject{Name: mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: name}, Value: value}
	}
	plain := mesh.WorkloadName{Namespace: "shop", Name: "plain"}
	controlPlane := mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "controlplane"}
	return []mesh.Update{
		service(database.Derived().Name, &mesh.ClusterSetIP{Import: database, Address: ip("10.96.0.9")}),
		service("wide", &mesh.Bypassed{Address: ip("10.96.0.10")}),
		mesh.SetWorkload{Workload: &mesh.Workload{Name: plain, Address: ip("10.0.0.9"), Bare: true, Ready: true}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: edgeID.Workload(), Address: ip("10.0.1.1"), Edge: true, Ready: true}},
		mesh.SetEndpoints{
			Service: mesh.ServiceName(controlPlane),
			Endpoints: []mesh.Listed{
				{Workload: controlPlane, Address: ip("10.0.0.10"), Ports: map[string]uint32{"a": 80, "b": 81}},
			},
		},
	}
}

// tenantBase gives a tenant what lets one more object take effect: a Gateway of each API, and an exported headless
// Service. All are older than shop's objects.
func tenantBase(t rapid.TB, namespace string) []mesh.Update {
	id := namespace + "/base"
	headless := stored(t, "Service", id, 2, "{selector: {app: x}, ports: [{name: http, port: 80}]}")
	service := headless.Value.(*mesh.Service)
	service.Headless, service.Listed = true, true
	return []mesh.Update{
		headless, stored(t, "ServiceExport", id, 2, "{}"),
		stored(t, "Gateway", id, 2, "{servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*']}]}"),
		stored(t, config.KindAPIGateway, id, 2, "{gatewayClassName: isthmus, listeners: [{name: a, port: 80, protocol: HTTP}]}"),
	}
}

// anyShop draws shop's own objects. They serve www.example.com through either API, under the host site.
func anyShop(t *rapid.T, site string) []mesh.Update {
	const toWeb, port = "http: [{route: [{destination: {host: web}}]}]", "ports: [{number: 80, name: http}]"
	own := func(kind, name, spec string) mesh.Update {
		return delivered(stored(t, kind, "shop/"+name, 10, strings.ReplaceAll(fill(t, spec), "www.example.com", site)))
	}
	out := []mesh.Update{
		own("ServiceEntry", "own", "{hosts: [pay.example.com], addresses: [192.0.2.99, 198.51.100.0/24], resolution: STATIC, "+
			port+", <endpoints: [{address: 192.0.2.50}]|workloadSelector: {labels: {app: x}}>}"),
		own("ServiceEntry", "wide", "{hosts: ['*.own.test'], resolution: STATIC, "+port+", endpoints: [{address: 192.0.2.51}]}"),
		own("WorkloadEntry", "own", "{address: 192.0.2.98, labels: {app: x}, <serviceAccount: vm|>}"),
		own("VirtualService", "web", "{hosts: [web], "+toWeb+"}"),
	}
	if rapid.Bool().Draw(t, "Gateway API") {
		return append(out,
			own(config.KindAPIGateway, "own", "{gatewayClassName: isthmus, listeners: [{name: a, port: 80, protocol: HTTP}]}"),
			own("HTTPRoute", "own",
				"{parentRefs: [{name: own}], hostnames: [www.example.com], rules: [{backendRefs: [{name: web, port: 80}]}]}"))
	}
	return append(out,
		own("Gateway", "own", "{servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [www.example.com]}]}"),
		own("VirtualService", "own", "{hosts: [www.example.com], gateways: [own], "+toWeb+"}"))
}

// anyEndpointSlice lists one of shop's addresses in a tenant's Service, under the name of any pod or of none.
func anyEndpointSlice(t *rapid.T, namespace string) mesh.Update {
	pods := []mesh.WorkloadName{{}, {Namespace: namespace, Name: "w1"}, shopClient.Workload()}
	return mesh.SetEndpoints{Service: mesh.ServiceName{Namespace: namespace, Name: "base"}, Endpoints: []mesh.Listed{{
		Workload: rapid.SampledFrom(pods).Draw(t, "targetRef"), Address: netip.MustParseAddr(fill(t, anyAddress)),
		Ports: map[string]uint32{"http": 80}, Ready: true,
	}}}
}

// destinations returns the listener, or else the headless endpoint, that a sidecar has at port 80 of shopAddresses.
func destinations(t rapid.TB, s xds.State) map[string]string {
	out, catchAll := map[string]string{}, &listenerv3.Listener{}
	r, _ := s.Get(xds.ListenerType, translate.OutboundListener)
	if err := r.Body.UnmarshalTo(catchAll); err != nil {
		t.Fatal(err)
	}
	for _, branch := range catchAll.GetFilterChainMatcher().GetMatcherList().GetMatchers() {
		chain, addresses := branch.GetOnMatch().GetMatcher().GetMatcherTree().GetExactMatchMap().GetMap()["80"], &ipv3.Ip{}
		if chain == nil {
			continue
		}
		if err := branch.GetPredicate().GetSinglePredicate().GetCustomMatch().GetTypedConfig().UnmarshalTo(addresses); err != nil {
			t.Fatal(err)
		}
		for _, address := range addresses.CidrRanges {
			if _, ok := shopAddresses[address.AddressPrefix]; ok {
				out[address.AddressPrefix] = chain.GetAction().GetName()
			}
		}
	}
	for address := range shopAddresses {
		if l, ok := s.Get(xds.ListenerType, address+"_80"); ok {
			out[address] = "listener " + l.Version
		}
	}
	return out
}

// firstRoute returns the first route of a virtual host, which may choose between lists of routes by method.
func firstRoute(t rapid.TB, host *routev3.VirtualHost) *routev3.Route {
	list := &routev3.RouteList{Routes: host.Routes}
	if host.Matcher != nil {
		if err := host.Matcher.GetOnNoMatch().GetAction().GetTypedConfig().UnmarshalTo(list); err != nil {
			t.Fatal(err)
		}
	}
	if len(list.Routes) == 0 {
		return &routev3.Route{}
	}
	return list.Routes[0]
}

// declaredByShop is what shop's own objects come to in every kind of proxy.
func declaredByShop(t *rapid.T, plan Plan) map[string]string {
	sidecar, _ := plan.For(shopClient, Own{})
	out := content(sidecar)
	maps.DeleteFunc(out, func(name, _ string) bool {
		parts := []string{"pay.example.com", "own.test", "240.240.0.1_", "web.shop", "10.96.0.", "10.0.0.", "inbound", " outbound_"}
		return !slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(name, part) })
	})
	unloaded, _ := plan.Select(shopClient, demandOf(), Selection{})
	out["addresses"], out["addresses on demand"] = fmt.Sprint(destinations(t, sidecar)), fmt.Sprint(destinations(t, unloaded))
	out["observers"] = fmt.Sprint(plan.seen.Observers())

	edge, _ := plan.For(edgeID, Own{})
	eastWest, _ := plan.For(clients()[0], Own{})
	for _, r := range slices.AppendSeq(slices.Collect(edge.All(xds.ClusterType)), eastWest.All(xds.EndpointType)) {
		for address, assigned := range shopAddresses {
			if assigned && bytes.Contains(r.Body.Value, []byte(address)) {
				out["exported "+address] = r.Name
			}
		}
	}

	gateway, _ := plan.For(sharedGateway, Own{})
	routes := &routev3.RouteConfiguration{}
	if r, ok := gateway.Get(xds.RouteType, "http.80"); ok {
		if err := r.Body.UnmarshalTo(routes); err != nil {
			t.Fatal(err)
		}
	}
	for _, domain := range []string{"www.example.com", "*.example.com", "*"} {
		at := slices.IndexFunc(routes.VirtualHosts, func(h *routev3.VirtualHost) bool { return slices.Contains(h.Domains, domain) })
		if at >= 0 { // shop's route matches everything, so nothing may precede it
			first := firstRoute(t, routes.VirtualHosts[at])
			out["gateway"] = fmt.Sprint(first.Name, first.Match, first.GetRoute())
			out["gateway policies"] = fmt.Sprint(slices.Sorted(maps.Keys(routes.TypedPerFilterConfig)))
			break
		}
	}
	return out
}

// TestNamespaceKeepsWhatItDeclared: no object of any kind that another namespace adds, edits or deletes changes shop's
// addresses, hosts, routes or policies, or exports its pods. With hostOwners, neither age nor a narrower host matters at the gateway.
func TestNamespaceKeepsWhatItDeclared(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		owned, site, settings := rapid.Bool().Draw(t, "hostOwners"), "www.example.com", "{}"
		if owned {
			site, settings = fill(t, "'<www|*>.example.com'"), fill(t, "{hostOwners: {'<example.com|*.example.com|*>': [shop]}}")
		}
		shop := anyShop(t, site)
		state := world.Folded{}.Apply(stored(t, "MeshSettings", "isthmus-system/default", 1, settings)).Apply(slices.Concat(
			shopBase(t), platformAddresses(), tenantBase(t, "aaa"), tenantBase(t, "bank"), shop)...)
		plan := From(state.Snapshot(), options)
		want := declaredByShop(t, plan)
		if !strings.Contains(want["gateway"], "web.shop") || !strings.Contains(want["addresses"], "192.0.2.99:listener") ||
			!strings.Contains(want["addresses"], "10.96.0.7:listener") || !strings.Contains(want["addresses"], "shop/default") {
			t.Fatalf("shop's objects are not in force: %v", want)
		}
		add := func(kind string, u mesh.Update) {
			state = state.Apply(u)
			plan = plan.Step(state.Snapshot())
			if diff := cmp.Diff(want, declaredByShop(t, plan)); diff != "" {
				t.Fatalf("after a %s: -before +after:\n%s", kind, diff)
			}
		}
		var kinds []string
		for _, kind := range config.Kinds() {
			kinds = append(kinds, kind.Name)
		}
		kinds = append(kinds, rapid.SliceOfN(rapid.Custom(anyKind), 4, 4).Draw(t, "repeated")...)
		for i, kind := range rapid.Permutation(kinds).Draw(t, "order") {
			age := 11 + i
			if owned || kind == config.KindServiceEntry || kind == config.KindWorkloadEntry { // a namespace wins for its own clients
				age = rapid.SampledFrom([]int{age, 3}).Draw(t, "age")
			}
			id := fill(t, "<aaa|bank>/<o0|o1>")
			o := anyObject(t, kind, id, age)
			add(kind, delivered(o))
			switch fill(t, "<keep|keep|edit|delete>") {
			case "edit":
				add("changed "+kind, delivered(anyObject(t, kind, id, age)))
			case "delete":
				add("deleted "+kind, delivered(mesh.SetObject{Name: o.Name}))
			}
		}
		add("EndpointSlice", anyEndpointSlice(t, fill(t, "<aaa|bank>")))
		if owned { // no claim waits for the owner's route to go
			state = state.Apply(mesh.SetObject{Name: shop[len(shop)-1].(mesh.SetObject).Name})
			if got := declaredByShop(t, plan.Step(state.Snapshot()))["gateway"]; strings.ReplaceAll(got, "<nil> <nil>", "") != "" {
				t.Fatalf("without shop's route, its host leads to %s", got)
			}
		}
	})
}

func TestWrittenAddressGoesToTheClientsNamespaceThenByAge(t *testing.T) {
	const address = "192.0.2.99"
	machine := func(namespace string, age int) mesh.Update {
		return delivered(stored(t, "WorkloadEntry", namespace+"/vm", age,
			"{address: "+address+", labels: {app: x}, serviceAccount: vm}"))
	}
	entry := func(addresses string, age int) mesh.Update {
		return stored(t, "ServiceEntry", "shop/e", age,
			"{hosts: [pay.example.com], addresses: ["+addresses+"], ports: [{number: 80, name: tcp}]}")
	}
	for _, c := range []struct {
		reason string
		claims []mesh.Update
		want   [3]string // for clients in shop, aaa and bank
	}{
		{"two machines", []mesh.Update{machine("shop", 5), machine("aaa", 6)}, [3]string{"shop/vm", "aaa/vm", "shop/vm"}},
		{"an older entry", []mesh.Update{entry(address, 5), machine("aaa", 6)}, [3]string{"listener", "aaa/vm", "listener"}},
		{"a newer entry", []mesh.Update{entry(address, 7), machine("aaa", 6)}, [3]string{"listener", "aaa/vm", "aaa/vm"}},
		{"an allowed network", []mesh.Update{entry("192.0.2.0/24", 5), machine("aaa", 6)}, [3]string{"aaa/vm", "aaa/vm", "aaa/vm"}},
	} {
		plan := From(world.Folded{}.Apply(slices.Concat(shopBase(t), tenantBase(t, "aaa"), c.claims)...).Snapshot(), options)
		for i, namespace := range []string{"shop", "aaa", "bank"} {
			state, _ := plan.Select(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: namespace, Instance: "w1"}, demandOf(), Selection{})
			if got := destinations(t, state)[address]; !strings.Contains(got, c.want[i]) {
				t.Errorf("%s: a client in %s reaches %q, want %s", c.reason, namespace, got, c.want[i])
			}
		}
	}
}
