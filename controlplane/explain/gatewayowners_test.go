package explain_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
)

func apiManifest(kind, id, spec string) string {
	return strings.Replace(manifest(kind, id, spec), "networking.istio.io", "gateway.networking.k8s.io", 1)
}

func apiGateway(id, listener string) string {
	return apiManifest("Gateway", id, "{gatewayClassName: isthmus, listeners: [{name: l, "+listener+"}]}")
}

func httpRoute(id, gateway, hostnames, rule string) string {
	namespace, name, _ := strings.Cut(gateway, "/")
	return apiManifest("HTTPRoute", id,
		fmt.Sprintf("{parentRefs: [{namespace: %s, name: %s}], hostnames: [%s], rules: [{%s}]}", namespace, name, hostnames, rule))
}

const (
	shopHost       = "shop.example.com"
	plainListener  = "port: 80, protocol: HTTP"
	openListener   = plainListener + ", allowedRoutes: {namespaces: {from: All}}"
	ratingsBackend = "backendRefs: [{name: ratings, port: 8080}]"
	redirectLogin  = "matches: [{path: {value: /login}}], filters: [{type: RequestRedirect, requestRedirect: {port: 81}}]"
	answerLogin    = "match: [{uri: {prefix: /login}}], directResponse: {status: 200}"
)

// checkOwner verifies that shop gets a request, and that only objects of aaa have a finding about the contest.
func checkOwner(t *testing.T, manifests []string, request, want string) {
	t.Helper()
	m := tenants(t, manifests...)
	if got := outcome(t, m, request); got != want {
		t.Errorf("%s: got %q, want %q", request, got, want)
	}
	var losers []string
	for _, f := range analyze.All(m.Snapshot) {
		if f.Code == mesh.CodeShadowedRoute || f.Code == mesh.CodeServerTaken {
			losers = append(losers, f.Object)
		}
	}
	if len(losers) == 0 || slices.ContainsFunc(losers, func(o string) bool { return !strings.Contains(o, " aaa/") }) {
		t.Errorf("findings are on %q, want them on objects of aaa", losers)
	}
}

func TestGatewayHostStaysWithItsOwnerInBothAPIs(t *testing.T) {
	for owner, owned := range map[string][]string{
		"VirtualService": storefront(),
		"VirtualService on a shared Gateway": {
			httpGateway("istio-system/g", "*"), gatewayRoute("shop/v", "istio-system/g", routeToShop),
		},
		"HTTPRoute": {apiGateway("shop/g", plainListener), httpRoute("shop/r", "shop/g", shopHost, ratingsBackend)},
		"HTTPRoute without hostnames": {
			apiGateway("shop/g", plainListener+", hostname: "+shopHost), httpRoute("shop/r", "shop/g", "", ratingsBackend),
		},
	} {
		login := httpRoute("aaa/r", "aaa/g", shopHost, redirectLogin)
		for rival, r := range map[string]struct{ older, newer []string }{
			"VirtualService": {nil, []string{httpGateway("aaa/g", "*"), gatewayRoute("aaa/v", "g", answerLogin)}},
			"HTTPRoute":      {nil, []string{apiGateway("aaa/g", plainListener), login}},
			"HTTPRoute beside an older one for all hosts": {
				[]string{apiGateway("aaa/g", plainListener), httpRoute("aaa/all", "aaa/g", "", redirectLogin)}, []string{login},
			},
			"older HTTPRoute on a newer Gateway": {[]string{login}, []string{apiGateway("aaa/g", plainListener)}},
			"HTTPRoute on a shared Gateway": {
				[]string{apiGateway("istio-system/g", openListener)},
				[]string{httpRoute("aaa/r", "istio-system/g", shopHost, redirectLogin)},
			},
		} {
			t.Run(owner+" against "+rival, func(t *testing.T) {
				checkOwner(t, slices.Concat(r.older, owned, r.newer), viaGateway+"login", toRatings)
			})
		}
	}
}

func TestRoutesOfOneOwnerMerge(t *testing.T) {
	merged := map[string]string{viaGateway: toRatings, viaGateway + "login": "no-route"} // the gateway redirects
	admitted := func(gateway string) []string {
		return []string{apiGateway(gateway, openListener),
			httpRoute("shop/r", gateway, shopHost, ratingsBackend), httpRoute("aaa/r", gateway, shopHost, redirectLogin)}
	}
	checkOutcomes(t, []tenantCase{
		{"namespaces that a Gateway admits", admitted("shop/g"), merged},
		{"namespaces that a shared Gateway admits", admitted("istio-system/g"), merged},
		{"a namespace's HTTPRoute precedes its VirtualService",
			storefront(apiGateway("shop/g", plainListener), httpRoute("shop/r", "shop/g", shopHost, redirectLogin)), merged},
	})
}

func TestOlderWildcardServerLendsNoAgeToATLSRoute(t *testing.T) {
	server := func(id, host string) string {
		return manifest("Gateway", id,
			"{servers: [{port: {number: 443, name: tls, protocol: TLS}, hosts: ['"+host+"'], tls: {mode: PASSTHROUGH}}]}")
	}
	route := func(id, to string) string {
		return manifest("VirtualService", id, "{hosts: ['*.example.com'], gateways: [g], "+
			"tls: [{match: [{sniHosts: ["+shopHost+"]}], route: [{destination: {host: "+to+"}}]}]}")
	}
	for name, rival := range map[string][2]string{
		"VirtualService": {server("aaa/g", "*"), route("aaa/v", "none")},
		"TLSRoute": {apiGateway("aaa/g", "port: 443, protocol: TLS, tls: {mode: Passthrough}"), apiManifest("TLSRoute", "aaa/r",
			"{parentRefs: [{name: g}], hostnames: ["+shopHost+"], rules: [{backendRefs: [{name: none, port: 1}]}]}")},
	} {
		t.Run(name, func(t *testing.T) {
			manifests := []string{rival[0], server("shop/g", "*.example.com"), route("shop/v", "payroll"), rival[1]}
			checkOwner(t, manifests, "outside "+shopHost+":443/", "payroll-1")
		})
	}
}
