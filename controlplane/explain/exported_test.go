package explain_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// northExports is westExports for north, which does not own the services.
func northExports(route string, services ...string) []mesh.Update {
	c := westExports(route, services...)[0].(mesh.SetRemote).Catalogue
	c.Cluster = "north"
	if pay := c.Services[name("pay")]; pay != nil {
		pay.Producer = config.Producer("north", pay)
	}
	return []mesh.Update{mesh.SetRemote{Cluster: "north", Catalogue: c}}
}

// marked reports whether the routes that east links for pay contain the word "marker".
func marked(state world.Folded) bool {
	find := func(host mesh.Host) (*translate.Host, rule.Effective) {
		if h := build.Host(state.Snapshot(), host); h != nil {
			return h, h.For("")
		}
		return nil, rule.Effective{}
	}
	h, rules := find(payEverywhere)
	var all []byte
	for _, l := range translate.Link(h, h.Ports[0], rules, find) {
		all = slices.Concat(all, l.Match.Route, l.Rule.Route, l.Rule.Reply, l.Rule.Other, l.Rule.Idempotent)
		for _, f := range l.Rule.Filters {
			all = append(all, f.Route...)
		}
		for _, to := range l.Targets {
			if to.Target != nil {
				all = append(all, to.Target.Share...)
			}
		}
	}
	return strings.Contains(string(all), "marker")
}

func splitWith(fields string) string { return "{" + fields + ", " + paySplit + "}" }

func setsHeader(kind, header string) string {
	return payAttached(kind,
		`"filters": [{"type": "RequestHeaderModifier", "requestHeaderModifier": {"set": [{"name": "`+header+`", "value": "marker"}]}}], `)
}

func TestImporterKeepsWeightsAndOwnerLearnsWhatIsSkipped(t *testing.T) {
	with := func(fields string) string { return payRoutes(splitWith(fields)) }
	after := func(route string) string { return payRoutes("{" + route + "}, {" + paySplit + "}") }
	const toCanary, costly = "route: [{destination: {host: pay-canary}}]", "'marker((a{10}){10}){10}'"
	manyMatches, large := "match: ["+strings.Repeat("{port: 8080}, ", 63)+"{port: 8080}], ", strings.Repeat("marker", 1000)
	for route, skipped := range map[string]string{ // empty: the marker applies
		with("headers: {response: {set: {x: marker 100%%}}}"):          "",
		with("headers: {request: {set: {x: marker}}}"):                 "",
		with("rewrite: {uri: /marker}"):                                "",
		with("corsPolicy: {allowOrigins: [{exact: marker}]}"):          "",
		after("match: [{uri: {exact: /a}}], redirect: {uri: /marker}"): "",
		setsHeader("HTTPRoute", "x"):                                   "",
		setsHeader("GRPCRoute", "x"):                                   "",

		setsHeader("HTTPRoute", "Authorization"):                     "identifies the client",
		with("headers: {request: {add: {X_Forwarded_For: marker}}}"): "identifies the client",
		with("headers: {request: {remove: [x-envoy-marker]}}"):       "identifies the client",
		with("headers: {response: {set: {marker: '%%%HOSTNAME%'}}}"): "must be literal",

		with("corsPolicy: {allowOrigins: [{regex: " + costly + "}]}"):           "skip the CORS policy",
		with("rewrite: {uriRegexRewrite: {match: " + costly + ", rewrite: /}}"): "skip the rewrite",
		with(manyMatches + "headers: {response: {set: {x: " + large + "}}}"):    "skip the header changes",

		after(manyMatches + "directResponse: {status: 200, body: {string: " + large + "}}"): "skip this route",
		after("match: [{uri: {regex: " + costly + "}}], " + toCanary):                       "skip this match",
		after("match: [{sourceNamespace: shop}], " + toCanary):                              "skip this match",
		with("match: [{sourceLabels: {app: caller}, uri: {exact: /marker}}, {port: 8080}]"): "skip this match",
		after("route: [{destination: {host: example.com}}]"):                                "only to services in namespace shop",
		after("delegate: {name: other}"):                                                    "a delegate is not exported",
	} {
		importer := eastWith(t, westExports(route, payServices...))
		answer := ask(t, importer, explain.Call{From: "caller-eu-a.shop", Host: payEverywhere, Headers: payHeaders})
		if got := byService(answer); !maps.Equal(got, map[string]int{"west pay-primary": 80, "west pay-canary": 20}) {
			t.Errorf("%.400s: shares are %v", route, got)
		}
		if marked(importer) != (skipped == "") || !strings.Contains(fmt.Sprint(answer.Steps), skipped) {
			t.Errorf("%.400s: applied %t, want skipped for %q; steps: %v", route, marked(importer), skipped, answer.Steps)
		}
		expectOwnerWarning(t, eastWith(t, eastHas("pay pod exported", "pay-primary pod exported", "pay-canary exported")), route, skipped)
		expectOwnerWarning(t, eastWith(t, eastHas("pay pod")), route, "")
	}
}

func expectOwnerWarning(t *testing.T, owner world.Folded, route, want string) {
	t.Helper()
	objects, _ := config.Decode([]config.File{{Data: []byte(route)}}, "shop")
	found := slices.DeleteFunc(analyze.Planned(owner, objects), func(f mesh.Finding) bool { return f.Code != mesh.CodeProducer })
	if len(objects) != 1 || len(found) != min(len(want), 1) || !strings.Contains(fmt.Sprint(found), want) {
		t.Errorf("%.400s: apply reports %v to the owner, want %q", route, found, want)
	}
}

func TestSkippedPartsOfExportedRoutesFailNoRequest(t *testing.T) {
	for http, want := range map[string]map[string]int{
		splitWith("match: [{sourceNamespace: shop}, {uri: {exact: /other}}]"): {"west pay": 100},

		"{route: [{destination: {host: pay-primary}, weight: 70}, {destination: {host: example.com}, weight: 30}]}": {
			"west pay-primary": 70, "west pay": 30,
		},
	} {
		state := eastWith(t, westExports(payRoutes(http), payServices...))
		if got := byService(ask(t, state, explain.Call{From: "caller-eu-a.shop", Host: payEverywhere})); !maps.Equal(got, want) {
			t.Errorf("%s: shares are %v, want %v", http, got, want)
		}
	}
}

func TestRequestChangesNeedEveryRecipient(t *testing.T) {
	const header, onPath = "headers: {request: {set: {x: marker}}}", "match: [{uri: {prefix: /a}}], "
	route, rewrite := payRoutes(splitWith(header)), payRoutes(splitWith("rewrite: {uri: /marker}"))
	onShare := func(weight string) string {
		return strings.Replace(payRoutes("{"+paySplit+"}"), weight, weight+", "+header, 1)
	}
	north := func(route string) []mesh.Update { return northExports(route, payServices...) }
	exempting := payRoutes("{" + onPath + paySplit + "}, " + splitWith(header))
	for _, c := range []struct {
		reason, route string
		others        []mesh.Update
		applies       bool
	}{
		{"the same route", route, north(route), true},
		{"the same rewrite", rewrite, north(rewrite), true},
		{"the same exemption", exempting, north(exempting), true},
		{"the same change for one backend", onShare("weight: 20"), north(onShare("weight: 20")), true},
		{"other weights", route, north(strings.Replace(route, "weight: 20", "weight: 0", 1)), true},
		{"another API", route, north(setsHeader("HTTPRoute", "x")), true},
		{"a narrower match", payRoutes(splitWith(onPath + header)), north(route), true},
		{"no backends in north", route, northExports(payRoutes("{"+header+", route: [{destination: {host: pay}}]}"), "pay"), true},
		{"no pods in east", route, eastHas("pay-canary exported"), true},
		{"an exporter of only the service", route, northExports("", "pay"), false},
		{"an exporter of only a backend", route, northExports("", "pay-canary"), false},
		{"another value", route, north(strings.Replace(route, "marker", "other", 1)), false},
		{"a wider match", route, north(payRoutes(splitWith(onPath + header))), false},
		{"an exemption in north", route, north(exempting), false},
		{"another backend", onShare("weight: 20"), north(onShare("weight: 80")), false},
		{"another port", route, north(payRoutes(splitWith("match: [{port: 81}], " + header))), false},
		{"a rewrite of another prefix", payRoutes(splitWith(onPath + "rewrite: {uri: /marker}")), north(rewrite), false},
		{"a host", payRoutes(splitWith("headers: {request: {set: {host: marker}}}")), north(""), false},
		{"a removal", payRoutes(splitWith("headers: {request: {remove: [marker]}}")), north(""), false},
		{"a GRPCRoute", setsHeader("GRPCRoute", "x"), north(""), false},
		{"pods in east", route, eastHas("pay-canary pod accepts"), false},
	} {
		state := eastWith(t, westExports(c.route, payServices...), c.others)
		answer := ask(t, state, explain.Call{From: "caller-eu-a.shop", Host: payEverywhere, Path: "/a", Headers: payHeaders})
		if got := byService(answer); marked(state) != c.applies || got["west pay-primary"]+got["north pay-primary"] != 80 {
			t.Errorf("%s: applied %t, want %t; shares are %v", c.reason, marked(state), c.applies, got)
		}
		for _, report := range []any{answer.Steps, analyze.All(state.Snapshot()), analyze.Accepted(state.Snapshot(), "west")} {
			if strings.Contains(fmt.Sprint(report), "does not export the same change") == c.applies {
				t.Errorf("%s: want applied %t, but the report is %v", c.reason, c.applies, report)
			}
		}
	}
	owner := eastHas("pay pod exported", "pay-primary pod exported", "pay-canary pod exported")
	expectOwnerWarning(t, eastWith(t, owner, northExports("", "pay-canary")), route, "cluster north can receive")
	expectOwnerWarning(t, eastWith(t, owner, north(route)), route, "")
}
