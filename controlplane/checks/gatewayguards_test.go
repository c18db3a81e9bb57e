package checks

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func TestGatewayGuardsNamesWhatTheChartsGatewayLacks(t *testing.T) {
	const usual = "selector: {matchLabels: {istio: ingressgateway}}"
	const gateway = `{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: site, namespace: shop},
  spec: {selector: {istio: ingressgateway}, servers: [{hosts: [a.test], port: {number: 80, name: http, protocol: HTTP}}]}}`
	policy := func(namespace, spec string) string {
		return fmt.Sprintf("\n---\n{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, "+
			"metadata: {name: closed, namespace: %s}, spec: {%s}}", namespace, spec)
	}
	pod := func(namespace string, ours bool) mesh.Update {
		return mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: namespace, Name: "front"}, Ingress: ours, Bare: !ours,
			Labels: map[string]string{"istio": "ingressgateway", "home": namespace},
		}}
	}
	for name, c := range map[string]struct {
		objects string
		other   mesh.Update
		warns   bool
	}{
		"beside Istio's gateway":    {gateway + policy("edge", usual), pod("edge", false), true},
		"a namespace-wide policy":   {gateway + policy("edge", ""), pod("edge", false), true},
		"a label that it lacks":     {gateway + policy("istio-system", "selector: {matchLabels: {home: edge}}"), pod("edge", false), true},
		"beside a moved gateway":    {gateway + policy("istio-ingress", usual), pod("istio-ingress", true), true},
		"Istio's gateway is gone":   {gateway + policy("edge", usual), nil, true},
		"its namespace remains":     {gateway + policy("istio-ingress", ""), nil, true},
		"the policy applies":        {gateway + policy("istio-system", usual), pod("istio-system", false), false},
		"the policy was copied":     {gateway + policy("edge", usual) + policy("isthmus-system", usual), pod("edge", false), false},
		"a tenant's own gateway":    {gateway + policy("bank", usual), pod("bank", true), false},
		"an application's policy":   {gateway + policy("shop", ""), nil, false},
		"a policy that only audits": {gateway + policy("edge", usual+", action: AUDIT, rules: [{}]"), nil, false},
		"no Gateway":                {policy("edge", usual), pod("edge", false), false},
	} {
		objects, findings := config.Decode([]config.File{{Data: []byte(c.objects)}}, "")
		if config.HasError(findings) {
			t.Fatalf("%s: %v", name, findings)
		}
		updates := []mesh.Update{pod(mesh.SystemNamespace, true)}
		if c.other != nil {
			updates = append(updates, c.other)
		}
		for _, o := range objects {
			updates = append(updates, mesh.SetObject{Name: o.ID(), Value: o.Value})
		}
		got := GatewayGuards(world.Folded{}.Apply(updates...).Snapshot())
		if (len(got) > 0) != c.warns {
			t.Errorf("%s: got %+v, want a warning: %t", name, got, c.warns)
		} else if c.warns && (!strings.Contains(got[0].Message, "shop/site") || !strings.Contains(got[0].Message, "/closed")) {
			t.Errorf("%s: the objects are not named: %s", name, got[0].Message)
		}
	}
}
