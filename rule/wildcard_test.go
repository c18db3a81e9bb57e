package rule_test

import (
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// contenders builds reviews.shop's host with one VirtualService and one DestinationRule for each "NAMESPACE HOST [OPTION]",
// oldest first. The option is "private" (exportTo: [.]) or "selector".
func contenders(name mesh.Host, lines ...string) *rule.Host {
	h := &rule.Host{Name: name, Service: reviews, Rules: &rule.Set{}, Root: mesh.SystemNamespace, SecondRoot: mesh.IstioNamespace, OwnPods: true}
	for _, line := range lines {
		words := strings.Fields(line)
		origin, host := rule.Origin{Object: mesh.ObjectName{Namespace: words[0], Name: line}}, mesh.Host(words[1])
		t := &rule.Traffic{Origin: origin, Hosts: []mesh.Host{host}}
		p := &rule.Policy{Origin: origin, Host: host, Subsets: []rule.Subset{{Subset: mesh.Subset{Name: words[0]}}}}
		if slices.Contains(words, "private") {
			t.Audience, p.Audience = rule.Audience{words[0]}, rule.Audience{words[0]}
		}
		if slices.Contains(words, "selector") {
			p.Selector = map[string]string{"app": "web"}
		} else {
			h.Rules.Traffic = append(h.Rules.Traffic, rule.Written[rule.Traffic]{Under: host, Rule: t})
		}
		h.Rules.Policies = append(h.Rules.Policies, rule.Written[rule.Policy]{Under: host, Rule: p})
	}
	return h
}

func TestWildcardPrecedence(t *testing.T) {
	const exact, none = "reviews.shop.svc.cluster.local", -1
	local, set := reviews.LocalHost(), reviews.ClusterSetHost()
	for _, c := range []struct {
		reason         string
		host           mesh.Host
		client         string
		rules          []string
		routes, policy int // indexes of the winners
	}{
		{"the longest suffix wins", local, "bank", []string{"shop *", "shop *.shop.svc.cluster.local", "shop *.local"}, 1, 1},
		{"an exact name beats every wildcard", local, "bank", []string{"shop *" + exact, "shop " + exact}, 1, 1},
		{"a root wildcard applies to everyone", local, "bank", []string{"istio-system *.local"}, 0, 0},
		{"the service's rule beats a root wildcard", local, "bank", []string{"istio-system *.local", "shop " + exact}, 1, 1},
		{"policies go by namespace first, routes by host", local, "bank", []string{"bank *.local", "shop " + exact}, 1, 0},
		{"the client wins a tie", local, "bank", []string{"shop *.local", "bank *.local"}, 1, 1},
		{"a third namespace's wildcard does not apply", local, "bank", []string{"aaa *.shop.svc.cluster.local"}, none, none},
		{"a third namespace does not displace the service's wildcard", local, "bank", []string{"aaa " + exact, "shop *.local"}, 1, 1},
		{"nor a root wildcard", local, "bank", []string{"istio-system *.local", "aaa " + exact}, 0, 0},
		{"exportTo hides the more specific rule", local, "bank", []string{"shop " + exact + " private", "shop *.local"}, 1, 1},
		{"a gateway prefers the service's rule to a mesh default", local, mesh.SystemNamespace, []string{"istio-system *.local", "shop " + exact}, 1, 1},
		{"a gateway prefers its private wildcard", local, mesh.SystemNamespace, []string{"istio-system *.local private", "shop " + exact}, 1, 0},
		{"a gateway falls back on the mesh default", local, mesh.SystemNamespace, []string{"istio-system *.local"}, 0, 0},
		{"a selector wins among equal hosts", local, "bank", []string{"bank *.local", "bank *.local selector"}, 0, 1},
		{"a selector loses to a more specific host", local, "bank", []string{"bank *.local selector", "bank " + exact}, 1, 1},
		{"cluster.local wildcards cover the clusterset name", set, "bank", []string{"shop *.svc.cluster.local"}, 0, 0},
		{"the called domain wins a tie", set, "bank", []string{"shop *.svc.cluster.local", "shop *.svc.clusterset.local"}, 1, 1},
		{"a namespace is more specific than a domain", set, "bank", []string{"shop *.svc.clusterset.local", "shop *.shop.svc.cluster.local"}, 1, 1},
		{"clusterset wildcards leave the local name alone", local, "bank", []string{"shop *.clusterset.local"}, none, none},
	} {
		name := func(i int) string {
			if i == none {
				return ""
			}
			return c.rules[i]
		}
		e := contenders(c.host, c.rules...).ForCaller(rule.Caller{Namespace: c.client, Labels: map[string]string{"app": "web"}})
		routes, policy := "", ""
		if e.Traffic != nil {
			routes = e.Traffic.Object.Name
		}
		for _, p := range e.Own() {
			policy += p.Object.Name
		}
		if routes != name(c.routes) || policy != name(c.policy) {
			t.Errorf("%s: %q: got routes %q and policy %q, want %q and %q", c.reason, c.rules, routes, policy, name(c.routes), name(c.policy))
		}
	}
}

func TestClientWildcardKeepsServiceSubsets(t *testing.T) {
	e := contenders(reviews.LocalHost(), "bank *.local", "shop reviews.shop.svc.cluster.local").For("bank")
	if got, want := e.Subsets(), []string{"", "bank", "shop"}; !slices.Equal(got, want) {
		t.Errorf("subsets %q, want %q", got, want)
	}
}

// A cluster that exports a service without endpoints defers to the owner for that service, but keeps its mesh-wide defaults.
func TestYieldingClusterKeepsRootWildcards(t *testing.T) {
	h := contenders(reviews.ClusterSetHost(), "shop *.shop.svc.cluster.local", "istio-system *.local")
	h.OwnPods, h.Yields = false, true
	if e := h.For("bank"); len(e.Own()) != 1 || e.Own()[0].Host != "*.local" {
		t.Errorf("policies %v, want the root namespace's", e.Own())
	}
}

func TestLostWildcardsHaveReasons(t *testing.T) {
	h := contenders(reviews.LocalHost(), "shop *.local", "shop *.shop.svc.cluster.local", "aaa *")
	routes, policies := h.LostRoutes("bank"), h.LostPolicies(rule.Caller{Namespace: "bank"})
	for i, c := range []struct {
		lost rule.Lost
		want string
	}{
		{routes[0], "lists *.shop.svc.cluster.local, which is more specific than *.local"},
		{routes[1], "its wildcard * applies only to the clients and the services of namespace aaa"},
		{policies[0], "lists *.shop.svc.cluster.local, which is more specific than *.local"},
		{policies[1], "it applies only to clients in namespace aaa"},
	} {
		if !strings.Contains(c.lost.Reason, c.want) {
			t.Errorf("%d: reason %q, want %q", i, c.lost.Reason, c.want)
		}
	}
}
