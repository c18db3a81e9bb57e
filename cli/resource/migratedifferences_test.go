package resource_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/migrate"
)

const toWeb = "http: [{route: [{destination: {host: web.shop.svc.cluster.local}}]}]"

func routesOf(namespace, spec string) string {
	return istioObject("networking", "VirtualService", namespace, "a", "{"+spec+", "+toWeb+"}")
}

func webAndHeadless() string {
	return serviceOf("shop/web", "web", "", "clusterIP: 10.96.0.9") + serviceOf("shop/db", "db", "", "clusterIP: None")
}

// The comparison with Istio shows that each row is found. These are other spellings, and similar objects that must get no finding.
func TestEquivalentSpellingsGetOneVerdict(t *testing.T) {
	httpRoute := func(parent string) string {
		return manifest("gateway.networking.k8s.io/v1 HTTPRoute", "shop/a", "",
			"spec: {parentRefs: [{group: '', kind: Service, name: "+parent+", port: 80}], rules: [{backendRefs: [{name: web, port: 80}]}]}")
	}
	policy := func(spec string) string {
		return istioObject("networking", "DestinationRule", "shop", "a", "{"+spec+"}")
	}
	scope := func(hosts string) string {
		return istioObject("networking", "Sidecar", "shop", "a", "{egress: [{hosts: ["+hosts+"]}]}")
	}
	queue := func(spec string) string {
		return istioObject("networking", "ServiceEntry", "shop", "a", "{hosts: [q.test], ports: [{number: 5, name: q, protocol: TCP}], "+spec+"}")
	}
	denying := func(action, source string) string {
		return istioObject("security", "AuthorizationPolicy", "shop", "a", "{action: "+action+", rules: [{from: [{source: {"+source+"}}]}]}")
	}
	permissive := istioObject("security", "PeerAuthentication", "shop", "default", "{mtls: {mode: PERMISSIVE}}")
	const foreign, names = "hosts: [web.shop.svc.cluster.local]", "trafficPolicy: {tls: {mode: ISTIO_MUTUAL, subjectAltNames: [a]}}"
	for want, spellings := range map[string][]string{
		"headless-routes": {
			routesOf("shop", "hosts: [db]"), routesOf("shop", "hosts: [db.shop.svc.cluster.local], gateways: [mesh]"),
			routesOf("shop", "hosts: ['*.shop.svc.cluster.local']"), routesOf("istio-system", "hosts: ['*.local']"), httpRoute("db"),
		},
		"headless-server-names": {
			policy("host: db, " + names), policy("host: '*.shop.svc.cluster.local', " + names),
			policy("host: db, subsets: [{name: a, " + names + "}]"),
		},
		"routes-between-namespaces": {routesOf("shop", "hosts: [web]") + routesOf("other", foreign)},
		"route-leaves-namespace": {
			istioObject("networking", "VirtualService", "other", "a", "{"+foreign+", http: [{directResponse: {status: 200}}]}"),
		},
		"scope-hides-no-routes":  {routesOf("other", foreign) + scope("./*"), routesOf("other", foreign) + scope("shop/*")},
		"deny-matches-plaintext": {denying("DENY", "namespaces: [guests]"), denying("ALLOW", "notPrincipals: [cluster.local/ns/a/sa/b]")},
		"entry-takes-port":       {queue("resolution: DNS")},
		"": {
			denying("DENY", "namespaces: [guests]") + permissive, denying("DENY", "notNamespaces: [shop]"), denying("ALLOW", "namespaces: [shop]"),
			routesOf("shop", "hosts: [web]"), httpRoute("web"), routesOf("shop", "hosts: [db], gateways: [g]"), policy("host: web, " + names),
			routesOf("shop", "hosts: [web]") + routesOf("other", foreign+", exportTo: [.]"),
			routesOf("shop", "hosts: [web]") + routesOf("other", foreign+", exportTo: [other]"),
			routesOf("other", foreign) + scope("./*, other/*"), queue("resolution: DNS, addresses: [192.0.2.1]"), queue(""),
		},
	} {
		for _, objects := range spellings {
			c := beforeInstallation(t)
			c.objects, c.MeshConfigs[0].Text = webAndHeadless()+objects, ""
			for source, files := range map[string]string{"cluster": "", "files": c.objects} {
				plan, _ := c.plan(t, files)
				var rows []string
				for _, row := range migrate.Differences() {
					if row.Effect.Level() != "" && slices.Contains(plan.DifferenceIDs, row.ID) {
						rows = append(rows, row.ID)
					}
				}
				blocks := want == "headless-routes" || want == "route-leaves-namespace" || want == "deny-matches-plaintext"
				if got := strings.Join(rows, " "); got != want || (plan.BlockerCount() > 0) != blocks {
					t.Errorf("in the %s: got %q and %d blockers, want %q for\n%s", source, got, plan.BlockerCount(), want, objects)
				}
			}
		}
	}
}

func TestAnalyzeWarnsOfRoutesForAHeadlessService(t *testing.T) {
	for host, warns := range map[string]bool{"db": true, "web": false, "*.shop.svc.cluster.local": false} {
		out, code := (*istioCluster)(nil).run(t, webAndHeadless()+routesOf("shop", fmt.Sprintf("hosts: [%q]", host)), "analyze")
		if code != 0 || strings.Contains(out, "is a headless Service") != warns {
			t.Errorf("host %s: exit %d, want a warning %t:\n%s", host, code, warns, out)
		}
	}
}
