package migrate

import (
	"fmt"
	"regexp"
	"testing"
)

func TestEveryRequestNeedsALivingInjector(t *testing.T) {
	ours := Webhook{Mesh: Isthmus, Injects: func(n, p Labels) bool { return n["istio.io/rev"] == "isthmus" || p[ownLabel] == "enabled" }}
	istio := Webhook{Mesh: Istio, Object: "injector"}
	istio.Injects = func(n, p Labels) bool { return n[namespaceLabel] == "enabled" && p[podLabel] != "false" }
	dead, validator := istio, Webhook{Mesh: Istio, Object: "validator", Dead: true}
	dead.Dead = true
	old, moved := Labels{namespaceLabel: "enabled"}, Labels{"istio.io/rev": "isthmus"}
	for _, c := range []struct {
		why            string
		hooks          []Webhook
		namespace, pod Labels
		want           string
	}{
		{"before the move", []Webhook{ours, istio}, old, nil, "^$"},
		{"after the move", []Webhook{ours}, moved, nil, "^$"},
		{"never meshed", []Webhook{ours}, nil, nil, "^$"},
		{"a namespace's opt-out", []Webhook{ours}, Labels{namespaceLabel: "disabled"}, Labels{podLabel: "true"}, "^$"},
		{"Istio is removed", []Webhook{ours}, old, nil, "^true .*istio-injection=enabled.*namespace shop.*shop/web.*istioLabel=true"},
		{"only later pods are affected", []Webhook{ours}, old, Labels{podLabel: "false"}, "^false .*: namespace shop;"},
		{"a pod's own request", []Webhook{ours}, nil, Labels{podLabel: "true"}, "^true .*inject=true.*: shop/web;"},
		{"a misspelt revision", []Webhook{ours, istio}, Labels{"istio.io/rev": "istmus"}, nil, "^true .*rev=istmus"},
		{"istiod is down", []Webhook{ours, dead}, old, nil, "^true .*delete injector\ntrue .*shop/web"},
		{"a leftover validator", []Webhook{ours, validator, validator}, moved, nil, "^true .*rejected.*delete validator\n$"},
		{"uninstalled", []Webhook{istio}, moved, nil, "^true .*rev=isthmus.*return them to Istio"},
		{"uninstalled after a move by pod", []Webhook{istio}, old, Labels{ownLabel: "enabled", podLabel: "false"}, "remove " + podLabel},
	} {
		s, got := Injectors{c.hooks, map[string]Labels{"shop": c.namespace}, []InjectedPod{{Namespace: "shop", Name: "web", Labels: c.pod}}}, ""
		for _, p := range s.Problems() {
			got += fmt.Sprintf("%t %s; %s\n", p.Broken, p.Message, p.Fix)
		}
		if !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
	}
}
