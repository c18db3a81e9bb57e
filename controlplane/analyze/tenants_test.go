package analyze_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
)

const settingsWith = "---\napiVersion: isthmus.dev/v1alpha1\nkind: MeshSettings\nmetadata: {name: default, namespace: isthmus-system}\nspec: "

// otherRoot makes istio-system an ordinary namespace.
const otherRoot = settingsWith + "{rootNamespace: isthmus-system}\n"

func TestRootNamespaceFindings(t *testing.T) {
	both := func(write func(kind, namespace, name, spec string) string, kind, spec string) string {
		return write(kind, "isthmus-system", "a", spec) + write(kind, "istio-system", "a", spec)
	}
	telemetry := func(kind, namespace, name, spec string) string {
		return strings.Replace(object(kind, namespace, name, spec), "networking", "telemetry", 1)
	}
	const gateway = "{selector: {matchLabels: {istio: ingressgateway}}, action: DENY, rules: [{}]}"
	for _, c := range []struct {
		reason, yaml string
		want         []string
	}{
		{"objects in istio-system need no finding", security("AuthorizationPolicy", "istio-system", "a", gateway) + security("PeerAuthentication", "istio-system", "a", "{}") +
			object("DestinationRule", "istio-system", "a", "{host: reviews.shop.svc.cluster.local}") + object("Sidecar", "istio-system", "a", "{}") + telemetry("Telemetry", "istio-system", "a", "{}"), nil},
		{"nor does a gateway's policy under another root", otherRoot + security("AuthorizationPolicy", "istio-system", "a", gateway), nil},
		{"a Sidecar under another root", otherRoot + object("Sidecar", "istio-system", "a", "{}"), []string{"warning ISM0218 Sidecar istio-system/a metadata.namespace"}},
		{"two mesh-wide PeerAuthentications", both(security, "PeerAuthentication", "{mtls: {mode: STRICT}}"), []string{"warning ISM0221 PeerAuthentication istio-system/a spec.selector"}},
		{"two mesh-wide Sidecars", both(object, "Sidecar", "{}"), []string{"warning ISM0232 Sidecar istio-system/a metadata.namespace"}},
		{"two mesh-wide Telemetries", both(telemetry, "Telemetry", "{}"), []string{"warning ISM0310 Telemetry istio-system/a metadata.namespace"}},
		{"a grant in istio-system is in force", granting("istio-system"), []string{"warning ISM0306 ObserverGrant istio-system/a spec.clusters"}},
	} {
		if diff := cmp.Diff(c.want, describe(analyze.All(cluster(t, c.yaml).Snapshot()))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.reason, diff)
		}
	}
}

func TestUnknownTrustDomain(t *testing.T) {
	trust := mesh.SetTrust{Trust: &mesh.Trust{Federation: "f.example", Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "west"}},
		Links: []mesh.Link{{Name: "partner", TrustDomain: "partner.org"}}}}
	for source, unknown := range map[string]bool{
		"principals: [cluster.local/ns/a/sa/b, f.example/ns/a/*, west.f.example/ns/a/sa/b, partner.org/x, old.example/ns/a/sa/b]": false,
		"principals: ['*', '*/ns/a/sa/b', '*.f.example/ns/a/sa/b', 'west.*'], namespaces: [a]":                                    false,

		"principals: [gone.example/ns/a/sa/b]":       true,
		"notPrincipals: [north.f.example/ns/a/sa/b]": true,
		"principals: ['*.gone.org/ns/a/sa/b']":       true,
		"trustDomains: ['gone.*']":                   true,
	} {
		yaml := settingsWith + "{trustDomainAliases: [old.example]}\n" +
			security("AuthorizationPolicy", "shop", "a", "{action: DENY, rules: [{from: [{source: {"+source+"}}]}]}")
		var want []string
		if unknown {
			want = []string{"warning ISM0224 AuthorizationPolicy shop/a spec.rules[0]"}
		}
		if diff := cmp.Diff(want, describe(analyze.All(cluster(t, yaml).Apply(trust).Snapshot()))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", source, diff)
		}
	}
}
