package explain_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
)

func boundedTo(t *testing.T, entries string) []mesh.Update {
	return applied(t, withAnnotation("isthmus.dev/boundary: "+entries, meshSettings("{}")))
}

func rewriting(path, header string) string {
	return payRoutes(splitWith("rewrite: {uri: /" + path + "}, headers: {request: {set: {x: " + header + "}}}"))
}

func TestStagedHeaderChangeKeepsTheRewrite(t *testing.T) {
	onShare := func(headers string) string {
		return strings.Replace(payRoutes("{"+paySplit+"}"), "weight: 20", "weight: 20, headers: {request: {set: {"+headers+"}}}", 1)
	}
	const headers, both = "skip the request headers of", "skip the request headers and rewrite"
	bare := payRoutes(splitWith("rewrite: {uri: /marker}"))
	for _, c := range []struct {
		reason, west, north string
		marked              bool
		skipped             string
	}{
		{"the rewrite stays", rewriting("marker", "a"), rewriting("marker", "b"), true, headers},
		{"the header goes", rewriting("a", "marker"), rewriting("a", "b"), false, headers},
		{"the owner adds a header", rewriting("marker", "a"), bare, true, headers},
		{"north adds a header", bare, rewriting("marker", "a"), true, ""},
		{"a destination's host stays", onShare("host: marker, x: a"), onShare("host: marker, x: b"), true, headers},
		{"a destination's header goes", onShare("host: a, x: marker"), onShare("host: a, x: b"), false, headers},
		{"another host", onShare("host: marker"), onShare("host: b"), false, both},
		{"another rewrite", rewriting("marker", "marker"), rewriting("b", "marker"), false, both},
		{"a header without its rewrite", setsHeader("HTTPRoute", "x"), rewriting("b", "marker"), false, headers},
	} {
		state := eastWith(t, westExports(c.west, payServices...), northExports(c.north, payServices...))
		_, answer := servedBy(t, state, "caller-eu-a", payEverywhere)
		steps := fmt.Sprint(answer.Steps)
		if marked(state) != c.marked || !strings.Contains(steps, c.skipped) || c.skipped == "" && strings.Contains(steps, "skip") {
			t.Errorf("%s: applied %t, want %t and %q in %s", c.reason, marked(state), c.marked, c.skipped, steps)
		}
	}
}

func TestEveryExporterLearnsOfADisagreement(t *testing.T) {
	exports, route := eastHas("pay pod exported", "pay-primary pod exported", "pay-canary pod exported"), rewriting("a", "a")
	trust := *east(t).Snapshot().Trust
	trust.Members = slices.Concat(trust.Members[1:], trust.Members[:1]) // west is the owner
	state := eastWith(t, []mesh.Update{mesh.SetTrust{Trust: &trust}}, westExports(route, payServices...), exports)
	if got := findingsOf(state, mesh.CodeProducer); !slices.Equal(got, []string{"ServiceExport shop/pay"}) {
		t.Errorf("an exporter without the route has findings for %v", got)
	}
	expectOwnerWarning(t, state, route, "")
	expectOwnerWarning(t, state, rewriting("a", "b"), "cluster west owns the service")
	// This cluster's boundary does not bind other importers.
	expectOwnerWarning(t, state.Apply(boundedTo(t, "region/us")...), rewriting("a", "b"), "cluster east can receive")
}

func TestExporterOutsideABoundaryCannotDisputeAChange(t *testing.T) {
	state := eastWith(t, westExports(rewriting("marker", "a"), payServices...), northExports("", payServices...))
	for entries, want := range map[string]bool{"region/us": true, "region/us region/eu": false, "region/eu": false} {
		if got := marked(state.Apply(boundedTo(t, entries)...)); got != want {
			t.Errorf("within %s: applied %t, want %t", entries, got, want)
		}
	}
}

func TestOwnerOutsideABoundaryKeepsOnlyItsWeights(t *testing.T) {
	before := func(reply string) string { return "{match: [{uri: {prefix: /a}}], " + reply + "}, {" + paySplit + "}" }
	split, call := map[string]int{"north pay-primary": 80, "north pay-canary": 20}, explain.Call{From: "caller-eu-a.shop", Path: "/a"}
	call.Host = payEverywhere
	forHost := applied(t, withAnnotation("isthmus.dev/boundary: region/eu", manifest("DestinationRule", "shop/pay", "{host: pay}")))
	for _, c := range []struct {
		http string
		want map[string]int
	}{
		{"{redirect: {authority: marker, redirectCode: 307}}", map[string]int{"north pay": 100}},
		{before("redirect: {uri: /marker}"), split},
		{before("directResponse: {status: 410, body: {string: marker}}"), split},
		{splitWith("fault: {abort: {httpStatus: 418, percentage: {value: 100}}}"), split},
		{splitWith("corsPolicy: {allowOrigins: [{exact: marker}]}"), split},
		{splitWith("headers: {response: {set: {location: marker}}}"), split},
		{strings.Replace("{"+paySplit+"}", "weight: 20", "weight: 20, headers: {response: {set: {x: marker}}}", 1), split},
	} {
		route := payRoutes(c.http)
		expect := func(reason, north string, boundary []mesh.Update, skipped bool) {
			state := eastWith(t, westExports(route, payServices...), northExports(north, payServices...), boundary)
			answer := ask(t, state, call)
			if got := byService(answer); (!marked(state) && maps.Equal(got, c.want)) != skipped {
				t.Errorf("%s, %s: want skipped %t; applied %t, and shares are %v", c.http, reason, skipped, marked(state), got)
			}
			for _, report := range []any{answer.Steps, analyze.All(state.Snapshot()), analyze.Accepted(state.Snapshot(), "west")} {
				if strings.Contains(fmt.Sprint(report), "skipped: cluster west is outside the boundary") != skipped {
					t.Errorf("%s, %s: want skipped %t, but the report is %v", c.http, reason, skipped, report)
				}
			}
		}
		expect("the mesh's boundary", "", boundedTo(t, "region/eu"), true)
		expect("the host's boundary", "", forHost, true)
		expect("another value in north", strings.NewReplacer("marker", "other", "418", "500").Replace(route), forHost, true)
		expect("the same route in north", route, forHost, false)
		expect("an owner inside", "", boundedTo(t, "region/eu cluster/west"), false)
	}
}
