package owners

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestNewerSNINameTakesNoRoutedHost(t *testing.T) {
	const host = "www.example.com"
	server := func(namespace string, since int64) (mesh.Claim, *rule.Server) {
		name := mesh.ObjectName{Kind: "Gateway", Namespace: namespace, Name: "g"}
		return mesh.Claim{Object: name, Since: since},
			&rule.Server{Origin: rule.Origin{Object: name}, Port: 443, TLS: &rule.Terminate{}}
	}
	for _, c := range []struct {
		reason, namespace string
		shops, newer      mesh.Host
		granted           bool
	}{
		{"the host itself", "aaa", "*", host, false},
		{"a narrower wildcard over it", "aaa", "*", "*.example.com", false},
		{"a wildcard over other hosts", "aaa", "*", "*.example.org", true},
		{"a wider wildcard", "aaa", "*.example.com", "*", true},
		{"a wildcard beside the exact name", "aaa", host, "*.example.com", true},
		{"the owner's second server", "shop", "*", host, true},
		{"the administrator's server", mesh.IstioNamespace, "*", host, true},
	} {
		shop, first := server("shop", 1)
		p, _ := new(Gateway).ClaimPort(first)
		p.ClaimName(shop, first, c.shops)
		p.Route(first, host, Bind(shop, shop, host, false))
		rival, second := server(c.namespace, 2)
		if why := p.ClaimName(rival, second, c.newer); (why == "") != c.granted {
			t.Errorf("%s: refusal %q, want granted: %t", c.reason, why, c.granted)
		}
	}
}
