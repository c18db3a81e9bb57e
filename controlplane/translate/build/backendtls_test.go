package build

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

func anyBackendTLS(t *rapid.T) mesh.Update {
	one := func(of ...string) string { return rapid.SampledFrom(of).Draw(t, "choice") }
	var o mesh.SetObject
	switch kind := one("CA", config.KindService, config.KindHTTPRoute, config.KindBackendTLSPolicy, config.KindBackendTLSPolicy); kind {
	case "CA":
		set := mesh.SetCredential{Name: mesh.CredentialName{Namespace: "shop", Name: "ca"}}
		if ca := one("", "old", "new"); ca != "" {
			set.Credential = &mesh.Credential{Name: set.Name, CA: []byte(ca), OnlyCAs: true}
		}
		return set
	case config.KindService:
		port := mesh.Port{Name: one("x", "y"), Number: 80, TargetPort: 80, Protocol: mesh.Protocol(one(string(mesh.HTTP), string(mesh.TCP)))}
		o.Name = mesh.ObjectName{Kind: kind, Namespace: "shop", Name: "a"}
		o.Value = &mesh.Service{Name: mesh.ServiceName{Namespace: "shop", Name: "a"}, Ports: []mesh.Port{port}}
	case config.KindHTTPRoute:
		o = apiObject(t, kind, "shop/r", "{parentRefs: [{name: web}], rules: [{backendRefs: [{name: "+one("a", "a", "b")+", port: 80}]}]}")
	default:
		o = apiObject(t, kind, one("shop/p", "shop/q"), fmt.Sprintf(
			"{targetRefs: [{group: '', kind: Service, name: a%s}], validation: {hostname: %s, %s}}", one("", ", sectionName: x"), one("a", "b"),
			one("wellKnownCACertificates: System", "caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]")))
	}
	if one("set", "set", "set", "delete") == "delete" {
		o.Value = nil
	}
	return o
}

func TestBackendTLSStepsEqualFreshStart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state := world.Folded{}.Apply(append(base(), mesh.SetWorkload{Workload: ingressWorkload("ingressgateway", "")},
			apiObject(t, "Gateway", "shop/web", "{gatewayClassName: isthmus, listeners: [{name: a, port: 80, protocol: HTTP}]}"))...)
		plan, own := From(state.Snapshot(), options), Own{}
		for range rapid.IntRange(5, 20).Draw(t, "steps") {
			update := anyBackendTLS(t)
			state = state.Apply(update)
			plan = plan.Step(state.Snapshot())
			got, next := plan.For(sharedGateway, own)
			own = next
			want, _ := From(state.Snapshot(), options).For(sharedGateway, Own{})
			if diff := cmp.Diff(content(want), content(got)); diff != "" {
				t.Fatalf("after %+v: -fresh +stepped:\n%s", update, diff)
			}
		}
	})
}
