package analyze_test

import (
	"fmt"
	"slices"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestCredentialWithoutSelector(t *testing.T) {
	entry := object("ServiceEntry", "shop", "e", "{hosts: [b.com], resolution: DNS, ports: [{number: 80, name: http}]}")
	routed := entry + object("Gateway", "shop", "g", "{servers: [{port: {number: 80, name: a, protocol: HTTP}, hosts: [b.com]}]}") +
		object("VirtualService", "shop", "v", "{hosts: [b.com], gateways: [g], http: [{route: [{destination: {host: b.com}}]}]}")
	pod := mesh.WorkloadName{Namespace: "istio-egress", Name: "exit"}
	gateway := &mesh.Workload{Name: pod, Ingress: true, SecretReader: pod}
	settings := mesh.ObjectName{Kind: "MeshSettings", Namespace: mesh.SystemNamespace, Name: "default"}
	missing := &mesh.SecretState{Problem: mesh.SecretMissing}
	for _, c := range []struct{ objects, namespace, mode, want string }{
		{routed, "istio-egress", "MUTUAL", "[tls tls-cacert] [info ISM0356 warning ISM0273]"},
		{routed, "istio-system", "MUTUAL, sni: b.com", "[tls tls-cacert] [info ISM0355 info ISM0356 warning ISM0273]"},
		{routed, "shop", "SIMPLE", "[tls tls-cacert] [info ISM0356 warning ISM0273]"},
		{routed, "shop", "MUTUAL", "[] [info ISM0356 warning ISM0356]"},
		{entry, "shop", "MUTUAL", "[] [warning ISM0356]"},
	} {
		policy := object("DestinationRule", c.namespace, "d", "{host: b.com, trafficPolicy: {tls: {credentialName: tls, mode: "+c.mode+"}}}")
		s := world.Folded{}.Apply(append(updates(t, c.objects+policy),
			mesh.SetObject{Name: settings, Value: &rule.Object{Name: settings, Mesh: &rule.Mesh{Open: true}}},
			mesh.SetTrust{Trust: &mesh.Trust{Federation: "f.example", Self: "east", Members: []mesh.Member{{Name: "east"}}}},
			mesh.SetWorkload{Workload: gateway},
			mesh.SetSecret{Reader: pod, Name: "tls", State: missing}, mesh.SetSecret{Reader: pod, Name: "tls-cacert", State: missing},
		)...).Snapshot()
		var codes []string
		for _, f := range analyze.Objects(s)[mesh.ObjectName{Kind: "DestinationRule", Namespace: c.namespace, Name: "d"}] {
			codes = append(codes, fmt.Sprint(f.Level, " ", f.Code))
		}
		slices.Sort(codes)
		if got := fmt.Sprint(s.SecretNames(gateway), codes); got != c.want {
			t.Errorf("%s in %s: the gateway's Secrets and the findings are %s, want %s", c.mode, c.namespace, got, c.want)
		}
	}
}
