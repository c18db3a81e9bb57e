package build

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

const aliasedWeb = "web.shop.svc.cluster.local"

func anyAliasChange(t *rapid.T) mesh.Update {
	host := func() string {
		return oneOf(t, "host", aliasedWeb, "a.shop.svc.cluster.local", "a.bank.svc.cluster.local", "pay.example.com")
	}
	kind, id, spec := "Service", oneOf(t, "id", "shop/a", "bank/a"), ""
	switch rapid.IntRange(0, 10).Draw(t, "kind") {
	case 0, 1, 2:
		spec = "type: ExternalName, externalName: " + host() + oneOf(t, "ports", "", ", ports: [{port: 81}]")
	case 3:
		spec = "selector: {app: x}, ports: [{name: http, port: 81}]"
	case 4, 5, 6:
		kind, spec = "VirtualService", fmt.Sprintf("hosts: [%s%s], gateways: [mesh, shop/edge], http: [{%s route: [{destination: {host: %s}}]}]",
			host(), oneOf(t, "sibling", "", ", other.example.com", ", '*.example.com'"),
			oneOf(t, "match", "", "match: [{sourceLabels: {app: x}}],"), host())
	case 7:
		kind, spec = "ServiceEntry", "hosts: [pay.example.com], ports: [{number: 81, name: "+oneOf(t, "protocol", "http", "tls", "tcp")+"}]"
	case 8:
		kind, spec = "Sidecar", "egress: [{hosts: [./*]}], outboundTrafficPolicy: {mode: REGISTRY_ONLY}"
	case 9:
		kind, id, spec = "MeshSettings", "isthmus-system/default", "routeByHost: true, "+oneOf(t, "load", "", "loadHosts: All")
	default:
		address := netip.MustParseAddr(oneOf(t, "address", "240.240.1.1", "240.240.1.2"))
		return mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{"a.shop.svc.cluster.local": address}}
	}
	o := compiled(kind, id, 1, "{"+spec+"}")
	if rapid.IntRange(0, 4).Draw(t, "delete") == 4 {
		return mesh.SetObject{Name: o.Name}
	}
	return o
}

func byHostBase(t rapid.TB, settings string) world.Folded {
	return world.Folded{}.Apply(append(shopBase(t), stored(t, "MeshSettings", "isthmus-system/default", 1, "{"+settings+"}"),
		stored(t, "Gateway", "shop/edge", 1,
			"{selector: {istio: ingressgateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*']}]}"))...)
}

func TestAliasesAndRoutedHostsAreIncremental(t *testing.T) {
	proxies := []mesh.ProxyID{shopSidecar, {Kind: mesh.Sidecar, Namespace: "bank", Instance: "w1"}, clients()[len(clients())-1]}
	rapid.Check(t, func(t *rapid.T) {
		state := byHostBase(t, oneOf(t, "settings", "routeByHost: true", "routeByHost: true, loadHosts: All", ""))
		state = state.Apply(rapid.SliceOfN(rapid.Custom(anyAliasChange), 3, 8).Draw(t, "start")...)
		plan, had := From(state.Snapshot(), options), map[mesh.ProxyID]Selection{}
		// checkSelection would take a domain of the alias shop/a for a reference to its route configuration.
		demand := demandOf(hostload.Resource, aliasedWeb, "other.example.com", "a.shop.svc.cluster.local")
		for range 5 {
			state = state.Apply(anyAliasChange(t))
			plan = plan.Step(state.Snapshot())
			fresh := From(state.Snapshot(), options)
			for _, id := range proxies {
				want, _ := fresh.Select(id, demand, Selection{})
				got, s := plan.Select(id, demand, had[id])
				sameStates(t, id, want, got)
				if had[id] = s; id == shopSidecar {
					checkSelection(t, plan, id, got, s)
				}
			}
		}
	})
}

func TestRouteByHostAddsNothingPerService(t *testing.T) {
	selected := func(state world.Folded, keys ...string) string {
		got, _ := From(state.Snapshot(), options).Select(shopSidecar, demandOf(keys...), Selection{})
		table, _ := got.Get(xds.OnDemandType, hostload.Resource)
		return got.Version(xds.ListenerType) + got.Version(xds.ClusterType) + got.Version(xds.RouteType) + table.Version
	}
	off, on := byHostBase(t, ""), byHostBase(t, "routeByHost: true")
	if plain := selected(off); plain != selected(off, hostload.Resource) || plain != selected(on) || plain == selected(on, hostload.Resource) {
		t.Error("the configuration must differ only with both the setting and an agent that supports it")
	}
	more := on.Apply(stored(t, "Service", "shop/new", 1, "{selector: {app: y}, ports: [{name: http, port: 80}]}"),
		mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{"new.shop.svc.cluster.local": netip.MustParseAddr("240.240.1.1")}})
	if selected(on, hostload.Resource) != selected(more, hostload.Resource) {
		t.Error("a new Service on a known port changes an unrelated sidecar")
	}
}

func TestRoutedHostRespectsNamespaces(t *testing.T) {
	for _, c := range []struct {
		why, namespace, host, more, settings, egress string
		want                                         bool
	}{
		{"any namespace routes an exact name", "bank", "pay.example.com", "", "", "*/*", true},
		{"exportTo", "bank", "pay.example.com", "exportTo: [.],", "", "*/*", false},
		{"hostOwners", "bank", "pay.example.com", "", "hostOwners: {example.com: [aaa]}", "*/*", false},
		{"a Sidecar omits the namespace", "bank", "pay.example.com", "", "", "./*", false},
		{"a Sidecar lists the namespace", "bank", "pay.example.com", "", "", "bank/*", true},
		{"another tenant's wildcard", "bank", "*.example.com", "", "", "*/*", false},
		{"a root namespace's wildcard", "istio-system", "*.example.com", "", "", "*/*", true},
	} {
		state := byHostBase(t, "routeByHost: true, "+c.settings).Apply(
			stored(t, "Sidecar", "shop/default", 1, "{egress: [{hosts: ['"+c.egress+"']}]}"),
			stored(t, "VirtualService", c.namespace+"/v", 1, "{hosts: ['"+c.host+"'], "+c.more+" http: [{directResponse: {status: 200}}]}"))
		got, _ := From(state.Snapshot(), options).Select(shopSidecar, demandOf(c.host), Selection{})
		if _, routed := got.Get(xds.RouteType, c.host+":80"); routed != c.want {
			t.Errorf("%s: routed: %t, want %t", c.why, routed, c.want)
		}
	}
}

func TestGatewayRoutesToExternalName(t *testing.T) {
	const cluster = "outbound|80||" + aliasedWeb
	state := byHostBase(t, "").Apply(
		stored(t, "Service", "bank/a", 1, "{type: ExternalName, externalName: b.bank.svc.cluster.local}"),
		stored(t, "Service", "bank/b", 1, "{type: ExternalName, externalName: "+aliasedWeb+".}"),
		stored(t, "VirtualService", "bank/v", 1, "{hosts: [a.test], gateways: [shop/edge], http: [{route: [{destination: {host: a}}]}]}"))
	got, _ := From(state.Snapshot(), options).For(clients()[len(clients())-1], Own{})
	routed := false
	for r := range got.All(xds.RouteType) {
		routed = routed || bytes.Contains(r.Body.Value, []byte(cluster))
	}
	if _, has := got.Get(xds.ClusterType, cluster); !has || !routed {
		t.Errorf("the gateway has %s: %t; a route leads there: %t", cluster, has, routed)
	}
}

func TestIndirectBackendsNeedTheTargetsGrant(t *testing.T) {
	for _, backend := range []string{"name: a", "group: networking.istio.io, kind: Hostname, name: " + aliasedWeb} {
		gateway := stored(t, config.KindAPIGateway, "bank/g", 1, "{gatewayClassName: isthmus, listeners: [{name: a, port: 80, protocol: HTTP}]}")
		state := byHostBase(t, "").Apply(gateway,
			stored(t, "HTTPRoute", "bank/r", 1, "{parentRefs: [{name: g}], rules: [{backendRefs: [{port: 80, "+backend+"}]}]}"))
		state = state.Apply(stored(t, "Service", "bank/a", 1, "{type: ExternalName, externalName: "+aliasedWeb+"}"))
		refused := func() string { return state.Snapshot().Fronts.At(gateway.Name).Routes[0].HTTP[0].Targets[0].Refused }
		if !strings.Contains(refused(), "ReferenceGrant") {
			t.Errorf("%s without a grant: refused %q", backend, refused())
		}
		state = state.Apply(stored(t, "ReferenceGrant", "shop/g", 1,
			"{from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: bank}], to: [{group: '', kind: Service}]}"))
		if refused() != "" {
			t.Errorf("%s with a grant: %s", backend, refused())
		}
	}
}

func TestHeadlessServiceTakesNoVIPFromEarlierRoutes(t *testing.T) {
	name := mesh.ServiceName{Namespace: "shop", Name: "db"}
	state := byHostBase(t, "routeByHost: true").Apply(
		mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{name.LocalHost(): netip.MustParseAddr("240.240.1.1")}},
		mesh.SetObject{
			Name:  mesh.ObjectName{Kind: "Service", Namespace: name.Namespace, Name: name.Name},
			Value: &mesh.Service{Name: name, Listed: true, Headless: true, Ports: []mesh.Port{{Number: 80, Protocol: mesh.HTTP}}},
		})
	if vip := AnyHost(state.Snapshot(), name.LocalHost()).VIP; vip.IsValid() {
		t.Errorf("the headless Service has the virtual IP %s", vip)
	}
}
