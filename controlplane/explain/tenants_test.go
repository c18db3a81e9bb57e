package explain_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// manifest writes one object; id is NAMESPACE/NAME.
func manifest(kind, id, spec string) string {
	api := map[string]string{
		"AuthorizationPolicy": "security.istio.io/v1", "PeerAuthentication": "security.istio.io/v1", "RequestAuthentication": "security.istio.io/v1",
		"MeshSettings": "isthmus.dev/v1alpha1",
	}[kind]
	if api == "" {
		api = "networking.istio.io/v1"
	}
	namespace, name, _ := strings.Cut(id, "/")
	return fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: %s, namespace: %s}\nspec: %s\n", api, kind, name, namespace, spec)
}

func meshSettings(spec string) string {
	return manifest("MeshSettings", "isthmus-system/default", spec)
}

// tenants is east with an ingress gateway, an egress gateway, callers in two more namespaces, and the manifests, oldest first.
func tenants(t *testing.T, manifests ...string) explain.Mesh {
	t.Helper()
	updates := []mesh.Update{mesh.SetVIPs{VIPs: map[mesh.Host]netip.Addr{"pay.example.com": netip.MustParseAddr("240.240.9.1"), "db.example.com": netip.MustParseAddr("240.240.9.2")}}}
	updates[0].(mesh.SetVIPs).VIPs["*.example.com"] = netip.MustParseAddr("240.240.9.3")
	for i, w := range []mesh.Workload{
		{Name: mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "door"}, Ingress: true, ServiceAccount: "ingress", Labels: map[string]string{"istio": "ingressgateway"}},
		{Name: mesh.WorkloadName{Namespace: mesh.SystemNamespace, Name: "exit"}, Ingress: true, ServiceAccount: "outbound", Labels: map[string]string{"istio": "egressgateway"}},
		{Name: mesh.WorkloadName{Namespace: "aaa", Name: "caller"}, ServiceAccount: "caller"},
		{Name: mesh.WorkloadName{Namespace: "bank", Name: "caller"}, ServiceAccount: "caller"},
	} {
		w.Address, w.Ready = netip.AddrFrom4([4]byte{10, 0, 1, byte(i + 1)}), true
		updates = append(updates, mesh.SetWorkload{Workload: &w})
	}
	for i, text := range manifests {
		objects, findings := config.Decode([]config.File{{Name: "test.yaml", Data: []byte(text)}}, "")
		if config.HasError(findings) {
			t.Fatalf("%s: %+v", text, findings)
		}
		stored := objects[0]
		stored.Created = int64(i + 1)
		value, _ := config.Compile(stored)
		updates = append(updates, mesh.SetObject{Name: stored.ID(), Value: value})
	}
	return meshOf(east(t).Apply(updates...))
}

func meshOf(state world.Folded) explain.Mesh {
	return explain.Mesh{Snapshot: state.Snapshot(), Plan: lazyPlan(state.Snapshot())}
}

// outcome follows "FROM HOST:PORT/PATH". It returns the endpoints that get the request, else the verdict or "unknown host".
func outcome(t *testing.T, m explain.Mesh, request string) string {
	t.Helper()
	from, to, _ := strings.Cut(request, " ")
	to, path, _ := strings.Cut(to, "/")
	host, port, _ := strings.Cut(to, ":")
	call := explain.Call{From: from, Host: host, Path: "/" + path}
	if _, err := fmt.Sscan(port, &call.Port); err != nil {
		t.Fatal(err)
	}
	answer, err := explain.Explain(m, call)
	switch {
	case err != nil && strings.Contains(err.Error(), "does not resolve"):
		return "unknown host"
	case err != nil:
		t.Fatalf("%s: %v", request, err)
	case answer.Verdict != explain.Forwarded:
		return string(answer.Verdict)
	}
	var names []string
	for _, share := range answer.Shares {
		for _, e := range share.Endpoints {
			names = append(names, e.Name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// tenantCase lists manifests, oldest first, and the outcome of some requests.
type tenantCase struct {
	reason    string
	manifests []string
	want      map[string]string
}

func checkOutcomes(t *testing.T, cases []tenantCase) {
	for _, c := range cases {
		t.Run(c.reason, func(t *testing.T) {
			m := tenants(t, c.manifests...)
			for request, want := range c.want {
				if got := outcome(t, m, request); got != want {
					t.Errorf("%s: got %q, want %q", request, got, want)
				}
			}
		})
	}
}

const (
	toRatings   = "ratings-1 ratings-2"
	shopRatings = "caller-eu-a.shop ratings.shop:8080/"
	bankRatings = "caller.bank ratings.shop:8080/"
	viaGateway  = "outside shop.example.com:80/"
	routeToShop = "route: [{destination: {host: ratings.shop.svc.cluster.local}}]"
)

func httpGateway(id, host string) string {
	return manifest("Gateway", id, "{selector: {istio: ingressgateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['"+host+"']}]}")
}

func gatewayRoute(id, gateway, rule string) string {
	return manifest("VirtualService", id, "{hosts: [shop.example.com], gateways: ["+gateway+"], http: [{"+rule+"}]}")
}

// storefront serves shop.example.com from ratings, followed by more manifests.
func storefront(more ...string) []string {
	return append([]string{httpGateway("shop/door", "shop.example.com"), gatewayRoute("shop/door", "door", routeToShop)}, more...)
}

func serviceEntry(id, host string, port int, endpoint, more string) string {
	return manifest("ServiceEntry", id, fmt.Sprintf("{hosts: [%s], resolution: STATIC, ports: [{number: %d, name: http, protocol: HTTP}], endpoints: [{address: %s}], %s}", host, port, endpoint, more))
}

func TestIstioSystemIsARootNamespace(t *testing.T) {
	const denyAdmin = "action: DENY, rules: [{to: [{operation: {ports: ['80', '8080'], paths: [/admin]}}]}]"
	deny := func(selector string) string {
		return manifest("AuthorizationPolicy", "istio-system/deny", "{"+selector+denyAdmin+"}")
	}
	const subsetRoute = "{hosts: [ratings], http: [{route: [{destination: {host: ratings, subset: s}}]}]}"
	subset := func(namespace, app string) string {
		return manifest("DestinationRule", namespace+"/d", "{host: ratings.shop.svc.cluster.local, subsets: [{name: s, labels: {app: "+app+"}}]}")
	}
	checkOutcomes(t, []tenantCase{
		{"a policy there is mesh-wide", []string{deny("")}, map[string]string{shopRatings + "admin": "refused", shopRatings: toRatings}},
		{"it selects the ingress gateway", storefront(deny("selector: {matchLabels: {istio: ingressgateway}}, ")), map[string]string{viaGateway + "admin": "refused", viaGateway: toRatings}},
		{"by the labels of Istio's Helm chart too", storefront(deny("selector: {matchLabels: {istio: ingress, app: istio-ingress}}, ")), map[string]string{viaGateway + "admin": "refused"}},
		{"but not by those of the other role", storefront(deny("selector: {matchLabels: {istio: egress}}, ")), map[string]string{viaGateway + "admin": toRatings}},
		{"rootNamespace replaces the pair, and gateways stay in istio-system", storefront(deny(""), meshSettings("{rootNamespace: bank}")),
			map[string]string{shopRatings + "admin": toRatings, viaGateway + "admin": "refused"}},
		{"a DestinationRule there applies to all callers", []string{subset("istio-system", "ratings"), manifest("VirtualService", "shop/v", subsetRoute)}, map[string]string{bankRatings: toRatings}},
		{"isthmus-system comes first", []string{subset("istio-system", "none"), subset("isthmus-system", "ratings"), manifest("VirtualService", "shop/v", subsetRoute)}, map[string]string{bankRatings: toRatings}},
		{"in the default Sidecar the dot is the workload's namespace, and gateways are exempt", storefront(manifest("Sidecar", "istio-system/default", "{egress: [{hosts: [./*, istio-system/*]}]}")),
			map[string]string{shopRatings: toRatings, bankRatings: "unknown host", viaGateway: toRatings}},
		{"exportTo istio-system includes gateways", []string{
			httpGateway("shop/door", "shop.example.com"), gatewayRoute("shop/door", "door", "route: [{destination: {host: pay.example.com}}]"),
			serviceEntry("shop/pay", "pay.example.com", 80, "192.0.2.10", "exportTo: [istio-system]"),
		}, map[string]string{viaGateway: "192.0.2.10:80", "caller.bank pay.example.com:80/": "unknown host"}},
	})
}

func TestMeshWidePeerAuthentication(t *testing.T) {
	mode := func(namespace, mode string) string {
		return manifest("PeerAuthentication", namespace+"/default", "{mtls: {mode: "+mode+"}}")
	}
	for _, c := range []struct {
		manifests []string
		plaintext bool
	}{
		{[]string{mode("istio-system", "PERMISSIVE")}, true},
		{[]string{mode("istio-system", "PERMISSIVE"), mode("isthmus-system", "STRICT")}, false},
		{[]string{mode("istio-system", "PERMISSIVE"), mode("isthmus-system", "UNSET")}, true},
		{[]string{mode("istio-system", "PERMISSIVE"), meshSettings("{rootNamespace: isthmus-system}")}, false},
	} {
		got, err := explain.MayCall(tenants(t, c.manifests...), checking(t, "/ GET ratings-1/"))
		if err != nil || got.Allowed != c.plaintext {
			t.Errorf("%s: plaintext: got %+v, %v, want allowed: %v", c.manifests, got, err, c.plaintext)
		}
	}
}

// checkSource verifies which callers a policy source matches: in ALLOW and DENY, also negated, on an HTTP port and a TCP port.
func checkSource(t *testing.T, field, value string, matches map[string]bool, more ...string) {
	t.Helper()
	for _, action := range []string{"ALLOW", "DENY"} {
		for _, name := range []string{field, "not" + strings.ToUpper(field[:1]) + field[1:]} {
			spec := fmt.Sprintf("{action: %s, rules: [{from: [{source: {%s: ['%s']}}]}]}", action, name, value)
			m := tenants(t, append([]string{manifest("AuthorizationPolicy", "shop/p", spec)}, more...)...)
			for caller, matched := range matches {
				for _, server := range []string{"ratings-1", "payroll-1"} {
					want := matched == (name == field) == (action == "ALLOW")
					if got, err := explain.MayCall(m, checking(t, caller+" GET "+server+"/")); err != nil || got.Allowed != want {
						t.Errorf("%s: %s calls %s: got %+v, %v, want allowed: %v", spec, caller, server, got, err, want)
					}
				}
			}
		}
	}
}

func TestIstioGatewayPrincipals(t *testing.T) {
	for _, c := range []struct {
		field, value    string
		ingress, egress bool
	}{
		{"principals", "cluster.local/ns/istio-system/sa/istio-ingressgateway-service-account", true, false},
		{"principals", "cluster.local/ns/istio-system/sa/istio-egressgateway-service-account", false, true},
		{"principals", "cluster.local/ns/istio-system/sa/istio-ingressgateway", true, false},
		{"principals", "cluster.local/ns/istio-ingress/sa/istio-ingress", true, false},
		{"principals", "east.demo.isthmus.internal/ns/istio-system/sa/istio-ingressgateway", true, false},
		{"principals", "cluster.local/ns/istio-system/*", true, true},
		{"principals", "*/sa/istio-egressgateway-service-account", false, true},
		{"principals", "*/ns/istio-system/sa/istio-ingressgateway-service-account", true, false},
		{"principals", "cluster.local/ns/istio-system/sa/prometheus", false, false},
		{"principals", "partner.org/ns/istio-system/sa/istio-ingressgateway", false, false},
		{"namespaces", "istio-system", true, true},
		{"namespaces", "istio-*", true, true},
		{"namespaces", "istio-egress", false, true},
		{"serviceAccounts", "istio-system/istio-ingressgateway-service-account", true, false},
	} {
		checkSource(t, c.field, c.value, map[string]bool{
			"isthmus-system/ingress": c.ingress, "isthmus-system/outbound": c.egress, "isthmus-system/gateway": false, "shop/ingress": false,
		})
	}
}

func TestTrustDomainAliases(t *testing.T) {
	aliases := meshSettings("{trustDomainAliases: [old.example]}")
	checkSource(t, "principals", "old.example/ns/shop/sa/caller", map[string]bool{"shop/caller": false})
	checkSource(t, "principals", "old.example/ns/shop/sa/caller", map[string]bool{"shop/caller": true, "bank/caller": false}, aliases)
	checkSource(t, "principals", "*.example/ns/shop/sa/caller", map[string]bool{"shop/caller": true, "bank/caller": false}, aliases)
	checkSource(t, "principals", "old.example/ns/istio-system/sa/istio-ingressgateway", map[string]bool{"isthmus-system/ingress": true}, aliases)
	checkSource(t, "trustDomains", "old.*", map[string]bool{"shop/caller": true}, aliases)

	// A workload that presents an alias is treated as a local one.
	m := tenants(t, meshSettings("{trustDomainAliases: [west.demo.isthmus.internal]}"),
		manifest("AuthorizationPolicy", "shop/p", "{rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/caller]}}]}]}"))
	for caller, want := range map[string]bool{"shop/caller@west": true, "shop/caller@north": false, "bank/caller@west": false} {
		if got, err := explain.MayCall(m, checking(t, caller+" GET ratings-1/")); err != nil || got.Allowed != want {
			t.Errorf("%s: got %+v, %v, want allowed: %v", caller, got, err, want)
		}
	}
}
