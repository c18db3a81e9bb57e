package explain_test

import (
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	controlplanechecks "isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/mesh"
)

const (
	payFromShop, payFromBank = "caller-eu-a.shop pay.example.com:80/", "caller.bank pay.example.com:80/"
	payFromAAA               = "caller.aaa pay.example.com:80/"
	ownersServer, aaasServer = "192.0.2.1:80", "192.0.2.2:80"
)

func hostOwners(rows string) string { return meshSettings("{hostOwners: {" + rows + "}}") }

func entryIn(namespace, host string) string {
	address := "192.0.2.1"
	if namespace == "aaa" {
		address = "192.0.2.2"
	}
	return serviceEntry(namespace+"/e", "'"+host+".example.com'", 80, address, "")
}

func routeIn(namespace, host, route string) string {
	return manifest("VirtualService", namespace+"/v", "{hosts: ['"+host+"'], http: [{"+route+"}]}")
}

func siteIn(namespace, host, route string) []string {
	return []string{httpGateway(namespace+"/g", host),
		manifest("VirtualService", namespace+"/site", "{hosts: ['"+host+"'], gateways: [g], http: [{"+route+"}]}")}
}

func redirectAll(namespace string) string {
	return manifest("Gateway", namespace+"/redirect",
		"{servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*'], tls: {httpsRedirect: true}}]}")
}

func TestDeclaredHostsNeedNoRow(t *testing.T) {
	const root, reply = "istio-system", "directResponse: {status: 200}"
	type want = map[string]string
	narrow, steal := entryIn("aaa", "pay"), routeIn("aaa", "pay.example.com", routeToShop)
	checkOutcomes(t, []tenantCase{
		{"a root entry beats an older one", []string{narrow, entryIn(root, "pay")}, want{payFromBank: ownersServer, payFromAAA: aaasServer}},
		{"an own wildcard beats a narrower host", []string{narrow, entryIn("shop", "*")},
			want{payFromShop: ownersServer, payFromBank: aaasServer}},
		{"so does a root wildcard", []string{narrow, entryIn(root, "*")}, want{payFromBank: ownersServer, payFromAAA: aaasServer}},
		{"unless the tenant owns the host", []string{narrow, entryIn(root, "*"), hostOwners("pay.example.com: [aaa]")},
			want{payFromBank: aaasServer}},
		{"or a Sidecar hides the wildcard", []string{narrow, entryIn(root, "*"), manifest("Sidecar", "bank/s", "{egress: [{hosts: [aaa/*]}]}")},
			want{payFromBank: aaasServer}},
		{"routes still reach the narrower entry", append(siteIn("aaa", shopHost, "route: [{destination: {host: pay.example.com}}]"),
			narrow, entryIn(root, "*"), routeIn("shop", "ratings", "route: [{destination: {host: pay.example.com}}]")),
			want{viaGateway: aaasServer, bankRatings: aaasServer}},
		{"a tenant cannot route a root entry", []string{steal, entryIn(root, "pay")}, want{payFromBank: ownersServer, payFromAAA: toRatings}},
		{"unless it owns the host", []string{steal, entryIn(root, "pay"), hostOwners("example.com: [aaa]")}, want{payFromBank: toRatings}},
		{"a root wildcard route beats a third namespace",
			[]string{routeIn("aaa", "ratings.shop.svc.cluster.local", reply), routeIn(root, "*.local", routeToShop)}, want{bankRatings: toRatings}},
		{"an own wildcard route beats the entry's namespace",
			[]string{narrow, routeIn("aaa", "pay.example.com", reply), routeIn("bank", "*.com", routeToShop)}, want{payFromBank: toRatings}},
	})
}

func TestThirdNamespaceCannotTakeAService(t *testing.T) {
	const ratings, sink = "ratings.shop.svc.cluster.local", "{host: db.example.com, port: {number: 80}}"
	const toShop = "route: [{destination: {host: " + ratings + "}}]"
	for route, diverts := range map[string]bool{
		toShop + ", timeout: 3s":                                               false,
		"route: [{destination: " + sink + "}]":                                 true,
		toShop + ", mirror: " + sink:                                           true,
		toShop + ", fault: {abort: {httpStatus: 503, percentage: {value: 1}}}": true,
		"redirect: {uri: /login}":                                              true,
		"directResponse: {status: 200}":                                        true,
	} {
		objects := []string{serviceEntry("istio-system/sink", "db.example.com", 80, "192.0.2.2", ""), routeIn("aaa", ratings, route)}
		for rows, refused := range map[string]bool{"": diverts, "shop.svc.cluster.local: [aaa]": false, "shop.svc.cluster.local: []": true} {
			m := tenants(t, append(objects, hostOwners(rows))...)
			got := slices.ContainsFunc(analyze.All(m.Snapshot), func(f mesh.Finding) bool { return f.Code == mesh.CodeHostOwned })
			if got != refused {
				t.Errorf("%s, with the rows %q: reported %t, want %t", route, rows, got, refused)
			}
			if checks := controlplanechecks.Hosts(m.Snapshot); checks != nil {
				t.Errorf("%s, with the rows %q: got %v", route, rows, checks)
			}
			if got := outcome(t, m, bankRatings); refused && got != toRatings {
				t.Errorf("%s, with the rows %q: got %q, want %q", route, rows, got, toRatings)
			}
		}
	}
	type want = map[string]string
	taking := []string{
		serviceEntry("istio-system/sink", "db.example.com", 80, "192.0.2.2", ""), routeIn("aaa", ratings, "route: [{destination: "+sink+"}]"),
	}
	checkOutcomes(t, []tenantCase{
		{"it routes its own clients", taking, want{strings.Replace(bankRatings, ".bank", ".aaa", 1): aaasServer}},
		{"a listed namespace routes all", append(taking, hostOwners("shop.svc.cluster.local: [aaa]")), want{bankRatings: aaasServer}},
	})
}

func TestHostOwnersStopOlderAndNarrowerClaims(t *testing.T) {
	const toAAA = "route: [{destination: {host: db.example.com}}]"
	const overTLS = "outside shop.example.com:443/"
	passthrough := func(namespace, host, sni, route string) []string {
		return []string{
			manifest("Gateway", namespace+"/g",
				"{servers: [{port: {number: 443, name: tls, protocol: TLS}, hosts: ['"+host+"'], tls: {mode: PASSTHROUGH}}]}"),
			manifest("VirtualService", namespace+"/v",
				"{hosts: ['"+host+"'], gateways: [g], tls: [{match: [{sniHosts: ['"+sni+"']}], "+route+"}]}"),
		}
	}
	wide, wideTLS := siteIn("shop", "*.example.com", routeToShop), passthrough("shop", "*.example.com", "*.example.com", routeToShop)
	sink := []string{serviceEntry("istio-system/sink", "db.example.com", 80, "192.0.2.2", "")}
	for reason, c := range map[string]struct {
		aaa, shop     []string
		request, want string
	}{
		"entry":         {[]string{entryIn("aaa", "pay")}, []string{entryIn("shop", "pay")}, payFromBank, ownersServer},
		"narrow entry":  {[]string{entryIn("aaa", "pay")}, []string{entryIn("shop", "*")}, payFromBank, ownersServer},
		"entry's route": {[]string{routeIn("aaa", "pay.example.com", toAAA)}, []string{entryIn("shop", "pay")}, payFromBank, ownersServer},
		"site":          {siteIn("aaa", shopHost, toAAA), storefront(), viaGateway, toRatings},
		"narrow site":   {siteIn("aaa", shopHost, toAAA), wide, viaGateway, toRatings},
		"narrow listener": {[]string{apiGateway("aaa/g", plainListener+", hostname: "+shopHost), httpRoute("aaa/r", "aaa/g", "", redirectLogin)},
			wide, viaGateway, toRatings},
		"narrow SNI": {passthrough("aaa", shopHost, shopHost, toAAA), wideTLS, overTLS, toRatings},
	} {
		t.Run(reason, func(t *testing.T) {
			all := slices.Concat(sink, c.aaa, c.shop)
			open := tenants(t, all...)
			checks := controlplanechecks.Hosts(open.Snapshot)
			if got := outcome(t, open, c.request); got == c.want || len(checks) != 1 {
				t.Fatalf("without a row: got %q and %v, want a takeover and a warning", got, checks)
			}
			_, printed, _ := strings.Cut(checks[0].Hint, "MeshSettings: ")
			if left := controlplanechecks.Hosts(tenants(t, append(all, meshSettings("{"+printed+"}"))...).Snapshot); left != nil {
				t.Errorf("with %s: still %v", printed, left)
			}
			for _, rows := range []string{"example.com: [shop], svc.clusterset.local: []", "'*.example.com': [shop], '*': []"} {
				m := tenants(t, append(all, hostOwners(rows))...)
				if got := outcome(t, m, c.request); got != c.want {
					t.Errorf("%s: got %q, want %q", rows, got, c.want)
				}
				found := slices.DeleteFunc(analyze.All(m.Snapshot), func(f mesh.Finding) bool { return f.Code != mesh.CodeHostOwned })
				if len(found) == 0 || slices.ContainsFunc(found, func(f mesh.Finding) bool { return !strings.Contains(f.Object, " aaa/") }) {
					t.Errorf("%s: got %v, want findings on objects of aaa only", rows, found)
				}
			}
		})
	}
	type want = map[string]string
	row := append(sink, hostOwners("shop.example.com: [shop], lab.shop.example.com: [aaa], pay.example.com: [shop]"))
	checkOutcomes(t, []tenantCase{
		{"a wildcard route keeps only its other names", slices.Concat(row, siteIn("aaa", "*", toAAA)), want{
			viaGateway: "no-route", "outside a.shop.example.com:80/": "no-route",
			"outside myshop.example.com:80/": aaasServer, "outside a.lab.shop.example.com:80/": aaasServer}},
		{"the owner's wider wildcard gets them", slices.Concat(row, siteIn("aaa", "*.com", toAAA), siteIn("shop", "*", routeToShop)),
			want{viaGateway: toRatings}},
		{"a wildcard redirect keeps only its other names", slices.Concat(row, []string{redirectAll("aaa")}, siteIn("shop", "*", routeToShop)),
			want{viaGateway: toRatings, "outside myshop.example.com:80/": "no-route"}},
		{"the owner's own redirect stays", slices.Concat(row, []string{redirectAll("shop"), redirectAll("aaa")}),
			want{viaGateway: "no-route"}},
		{"an SNI name behind a wildcard host", slices.Concat(row, passthrough("aaa", "*", shopHost, toAAA)), want{overTLS: "no-route"}},
		{"a wildcard entry stays at home", slices.Concat(row, []string{entryIn("aaa", "*")}),
			want{payFromBank: "unknown host", payFromAAA: aaasServer}},
		{"an older TCP server loses the owner's port", slices.Concat(row, []string{
			manifest("Gateway", "aaa/g", "{servers: [{port: {number: 80, name: tcp, protocol: TCP}, hosts: [aaa.test]}]}")}, storefront()),
			want{viaGateway: toRatings}},
		{"a root namespace needs no row", slices.Concat(row, siteIn("istio-system", shopHost, routeToShop)), want{viaGateway: toRatings}},
	})
}

func TestUncontestedHostsGetNoWarning(t *testing.T) {
	m := tenants(t, slices.Concat(storefront(), siteIn("aaa", "*", routeToShop), siteIn("istio-system", "*.com", routeToShop), []string{
		entryIn("shop", "pay"), serviceEntry("aaa/e", "pay.example.com", 80, "192.0.2.2", "exportTo: [.]"),
		routeIn("shop", "ratings", routeToShop), routeIn("istio-system", "pay.example.com", routeToShop),
	})...)
	if got := controlplanechecks.Hosts(m.Snapshot); got != nil {
		t.Errorf("got %v", got)
	}
}
