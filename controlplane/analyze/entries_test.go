package analyze_test

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
)

// TestEntries: what entries have twice is said of the younger, and none leads to a gateway. Rules act on their hosts.
func TestEntries(t *testing.T) {
	entry := func(namespace, spec string) string {
		return object("ServiceEntry", namespace, "e", "{ports: [{number: 80, name: http}], "+spec+"}")
	}
	trust := mesh.SetTrust{Trust: &mesh.Trust{Federation: "f.example", Self: "east", Members: []mesh.Member{
		{Name: "east"}, {Name: "west", Gateways: []mesh.Gateway{{Address: netip.MustParseAddrPort("192.0.2.99:15443")}}},
	}}}
	for _, c := range []struct {
		reason, yaml string
		want         []string
	}{
		{"one alone, with rules", entry("shop", "hosts: [a.example.com], resolution: DNS") +
			object("VirtualService", "shop", "a", "{hosts: [a.example.com], http: [{route: [{destination: {host: a.example.com}}]}]}"), nil},
		{"TLS that a server outside has", entry("shop", "hosts: [a.example.com], resolution: DNS") + object("DestinationRule", "shop", "a", "{host: a.example.com, trafficPolicy: {tls: {mode: SIMPLE}}}"), nil},
		{"and one that it has not", entry("shop", "hosts: [a.example.com], resolution: DNS") + object("DestinationRule", "shop", "a", "{host: a.example.com, trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}"),
			[]string{"warning ISM0164 DestinationRule shop/a spec.trafficPolicy.tls"}},
		{"a host twice", entry("bank", "hosts: [b.example.com, a.example.com], resolution: DNS") + entry("shop", "hosts: [c.example.com, a.example.com], resolution: DNS"),
			[]string{"warning ISM0230 ServiceEntry shop/e spec.hosts[1]"}},
		{"an address twice", entry("bank", "hosts: [b.example.com], addresses: [192.0.2.1]") + entry("shop", "hosts: [c.example.com], addresses: [192.0.2.1]"),
			[]string{"warning ISM0230 ServiceEntry shop/e spec.addresses"}},
		{"a gateway", entry("shop", "hosts: [c.example.com], resolution: STATIC, endpoints: [{address: 192.0.2.99}]"),
			[]string{"error ISM0231 ServiceEntry shop/e spec.endpoints[0].address"}},
		{"a Sidecar for some, and one for all", object("Sidecar", "shop", "a", "{egress: [{hosts: [./*]}]}") + object("Sidecar", "shop", "b", "{workloadSelector: {labels: {app: reviews}}, egress: [{hosts: [./*]}]}"), nil},
		{"two for all", object("Sidecar", "shop", "a", "{egress: [{hosts: [./*]}]}") + object("Sidecar", "shop", "b", "{egress: [{hosts: ['*/*']}]}"),
			[]string{"warning ISM0232 Sidecar shop/b spec.workloadSelector"}},
		{"two for the same pod", object("Sidecar", "shop", "a", "{workloadSelector: {labels: {app: reviews}}}") + object("Sidecar", "shop", "b", "{workloadSelector: {labels: {version: v1}}}"),
			[]string{"warning ISM0232 Sidecar shop/b spec.workloadSelector"}},
		{"rules for a host that nobody entered", object("VirtualService", "shop", "a", "{hosts: [a.example.com], http: [{route: [{destination: {host: reviews}}]}]}"),
			[]string{"warning ISM0203 VirtualService shop/a spec.hosts[0]"}},
	} {
		if diff := cmp.Diff(c.want, describe(analyze.All(cluster(t, c.yaml).Apply(trust).Snapshot()))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
	}
}
