package gatewayapi

import (
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

func TestPolicyStatusTouchesOnlyOwnEntries(t *testing.T) {
	_, gateway := stored(t, config.KindAPIGateway, plainGateway)
	_, route := stored(t, config.KindHTTPRoute, "spec: {parentRefs: [{name: web}], rules: [{backendRefs: [{name: api, port: 443}]}]}")
	service := mesh.SetObject{
		Name:  mesh.ObjectName{Kind: config.KindService, Namespace: "shop", Name: "api"},
		Value: &mesh.Service{Name: mesh.ServiceName{Namespace: "shop", Name: "api"}, Ports: []mesh.Port{{Number: 443}}},
	}
	entry := func(name, controller string) string {
		return "{ancestorRef: {name: " + name + "}, controllerName: " + controller +
			", conditions: [{type: Accepted, status: 'True', reason: Theirs, message: '', lastTransitionTime: '2026-01-01T00:00:00Z'}]}"
	}
	for cas, want := range map[string]string{
		"wellKnownCACertificates: System":                         "theirs Theirs; web Accepted ResolvedRefs; ",
		"wellKnownCACertificates: Other":                          "theirs Theirs; web Invalid ResolvedRefs; ",
		"caCertificateRefs: [{group: '', kind: Bucket, name: a}]": "theirs Theirs; web NoValidCACertificate InvalidKind; ",
	} {
		u, policy := stored(t, config.KindBackendTLSPolicy, "spec: {targetRefs: [{group: '', kind: Service, name: api}], "+
			"validation: {hostname: a.test, "+cas+"}}, "+
			"status: {ancestors: ["+entry("stale", mesh.GatewayController)+", "+entry("theirs", "example.com/other")+"]}")
		s, o := world.Folded{}.Apply(gateway, route, service, policy).Snapshot(), policy.Value.(*rule.Object)
		status, got := policyStatus(s, o, u).(*gatewayv1.PolicyStatus), ""
		for _, a := range status.Ancestors {
			got += string(a.AncestorRef.Name)
			for _, c := range a.Conditions {
				got += " " + c.Reason
			}
			got += "; "
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", cas, got, want)
		}
		var err error
		if u.Object["status"], err = runtime.DefaultUnstructuredConverter.ToUnstructured(status); err != nil || policyStatus(s, o, u) != nil {
			t.Errorf("%s: the status is written again: %v", cas, err)
		}
	}
}
