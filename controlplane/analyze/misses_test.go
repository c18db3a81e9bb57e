package analyze_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/guard"
)

func levelOf(findings []mesh.Finding, code string) mesh.Level {
	if i := slices.IndexFunc(findings, func(f mesh.Finding) bool { return f.Code == code }); i >= 0 {
		return findings[i].Level
	}
	return ""
}

func TestGuardMissesOnlyAtRunningGateways(t *testing.T) {
	site := object("Gateway", "istio-system", "g", "{selector: {istio: ingressgateway}, "+
		"servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*']}]}") +
		object("VirtualService", "istio-system", "site", "{hosts: [a.shop.test], gateways: [g], http: [{directResponse: {status: 200}}]}")
	labels, service := map[string]string{"istio": "ingressgateway"}, mesh.ServiceName{Namespace: "istio-system", Name: "gateway"}
	ofIstio := []mesh.Update{
		mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName(service), Labels: labels, Address: netip.MustParseAddr("10.0.0.9")}},
		mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: service.Namespace, Name: service.Name}, Value: &mesh.Service{
			Name: service, Selector: labels, Listed: true, Ports: []mesh.Port{{Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}},
		}},
	}
	const warning = mesh.LevelWarning
	// The levels are those at our gateway on port 80, at the same in an upgraded cluster, at Istio's on 8080, and without pods.
	for operation, want := range map[string][4]mesh.Level{
		"ports: ['80']": {"", "", warning}, "ports: ['8080']": {mesh.LevelError, warning}, "ports: ['9000']": {warning, warning, warning},
		"ports: ['80', '8080']": {}, "notPorts: ['9000']": {}, "hosts: [b.shop.test]": {warning, warning, warning},
		"hosts: ['A.shop.test:*']": {}, "hosts: ['*.test']": {}, "hosts: ['a.*']": {}, "hosts: ['*']": {},
	} {
		all := site + strings.Replace(object("AuthorizationPolicy", "istio-system", "p", "{selector: {matchLabels: {istio: ingressgateway}}, "+
			"action: DENY, rules: [{to: [{operation: {"+operation+"}}]}]}"), "networking.", "security.", 1)
		const lax = "---\napiVersion: isthmus.dev/v1alpha1\nkind: MeshSettings\nmetadata: {name: default, namespace: isthmus-system}\n" +
			"spec: {strictGuards: false}\n"
		var got [4]mesh.Level
		for i, findings := range [][]mesh.Finding{
			analyze.All(cluster(t, all).Snapshot()), analyze.All(cluster(t, all+lax).Snapshot()),
			analyze.Cluster{Updates: append(updates(t, all), ofIstio...)}.Findings(""), analyze.Cluster{Updates: updates(t, all)}.Findings(""),
		} {
			got[i] = levelOf(findings, guard.CodeMisses)
		}
		if got != want {
			t.Errorf("%s: levels %q, want %q", operation, got, want)
		}
	}
}

func TestBoundaryThatTheDefaultExportNarrowsIsReported(t *testing.T) {
	for exportTo, want := range map[string]mesh.Level{"": mesh.LevelWarning, ", exportTo: ['*']": ""} {
		state := cluster(t, `---
{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system},
  spec: {defaultDestinationRuleExportTo: ["."]}}
---
{apiVersion: networking.istio.io/v1, kind: DestinationRule, spec: {host: "*.local"`+exportTo+`},
  metadata: {name: eu, namespace: isthmus-system, annotations: {isthmus.dev/boundary: region/eu}}}
`)
		if got := levelOf(analyze.All(state.Snapshot()), mesh.CodeOwnCallersOnly); got != want {
			t.Errorf("with %q: level %q, want %q", exportTo, got, want)
		}
	}
}
