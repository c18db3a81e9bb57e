package resource_test

import (
	"slices"
	"testing"
)

// Each row has objects that differ in Istio, and similar ones that do not. TestEquivalentSpellingsGetOneVerdict has the other rows
// that analyze.Differences finds.
func TestMigrateFindsDifferencesInFiles(t *testing.T) {
	policy := func(traffic string) string {
		return istioObject("networking", "DestinationRule", "shop", "a", "{host: web, trafficPolicy: {"+traffic+"}}")
	}
	custom := func(name, provider string) string {
		return istioObject("security", "AuthorizationPolicy", "shop", name, "{action: CUSTOM, provider: {name: "+provider+"}, rules: [{}]}")
	}
	outbound := func(mode string) string {
		return istioObject("networking", "Sidecar", "shop", "a", "{outboundTrafficPolicy: {mode: "+mode+"}}") +
			istioObject("networking", "ServiceEntry", "shop", "a", "{hosts: [api.test], ports: [{number: 443, name: tls, protocol: TLS}]}")
	}
	alias := manifest("v1 Service", "shop/alias", "", "spec: {type: ExternalName, externalName: web.shop.svc.cluster.local}") +
		istioObject("networking", "VirtualService", "shop", "alias", "{hosts: [alias], "+toWeb+"}")
	const disabled = "tls: {mode: DISABLE}"
	for row, objects := range map[string]struct{ differ, agree string }{
		"routed-alias":        {alias + routesOf("shop", "hosts: [web]"), alias},
		"several-authorizers": {custom("a", "one") + custom("b", "two"), custom("a", "one") + custom("b", "one")},
		"mtls-on-listed-port": {
			policy(disabled + ", portLevelSettings: [{port: {number: 80}, loadBalancer: {simple: RANDOM}}]"),
			policy(disabled + ", portLevelSettings: [{port: {number: 80}, " + disabled + "}]"),
		},
		"plaintext-headers": {
			policy(disabled),
			istioObject("networking", "DestinationRule", "shop", "a", "{host: api.example.com, trafficPolicy: {"+disabled+"}}"),
		},
		"default-sni":         {policy("tls: {mode: SIMPLE}"), policy("tls: {mode: SIMPLE, sni: web.test}")},
		"name-at-listed-host": {outbound("REGISTRY_ONLY"), outbound("ALLOW_ANY")},
		"entry-resolves-name": {outbound("REGISTRY_ONLY"), outbound("ALLOW_ANY")},
	} {
		for files, want := range map[string]bool{objects.differ: true, objects.agree: false} {
			plan, _ := beforeInstallation(t).plan(t, webAndHeadless()+files)
			if slices.Contains(plan.DifferenceIDs, row) != want {
				t.Errorf("got the differences %v, want %s: %t, for\n%s", plan.DifferenceIDs, row, want, files)
			}
		}
	}
}

func TestMigrateListsDeniedSpellings(t *testing.T) {
	operation := func(action, field string) string {
		return "action: " + action + ", rules: [{to: [{operation: {" + field + "}}]}]"
	}
	header := func(name string) string {
		return "action: DENY, rules: [{when: [{key: 'request.headers[" + name + "]', values: [a]}]}]"
	}
	for spec, want := range map[string]bool{
		operation("DENY", "paths: [/a]"):                               true,
		operation("DENY", "hosts: [a.test]"):                           true,
		operation("ALLOW", "notPaths: [/a]"):                           true,
		operation("CUSTOM", "paths: [/a]") + ", provider: {name: one}": true,
		header("x-user"):                                               true,
		header("user"):                                                 false,
		operation("ALLOW", "paths: [/a]"):                              false,
		operation("AUDIT", "paths: [/a]"):                              false,
		operation("DENY", "notPaths: [/a]"):                            false,
		operation("DENY", "methods: [POST]"):                           false,
		"action: DENY, rules: [{from: [{source: {namespaces: [a]}}]}]": false,
	} {
		plan, _ := beforeInstallation(t).plan(t, webAndHeadless()+istioObject("security", "AuthorizationPolicy", "shop", "a", "{"+spec+"}"))
		if slices.Contains(plan.DifferenceIDs, "stricter-deny") != want {
			t.Errorf("got the differences %v, want stricter-deny: %t, for %s", plan.DifferenceIDs, want, spec)
		}
	}
}
