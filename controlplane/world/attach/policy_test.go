package attach_test

import (
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// targeting returns a policy whose targets are some Gateways.
func targeting(kind, id, spec string, gateways ...string) string {
	var refs []string
	for _, name := range gateways {
		refs = append(refs, "{group: gateway.networking.k8s.io, kind: Gateway, name: "+name+"}")
	}
	return object(kind, id, "{targetRefs: ["+strings.Join(refs, ", ")+"], "+spec+"}")
}

func podOf(namespace, gateway string) *mesh.Workload {
	name := mesh.WorkloadName{Namespace: namespace, Name: gateway}
	return &mesh.Workload{Name: name, SecretReader: name, Ingress: true, Ready: true, Labels: map[string]string{mesh.LabelGatewayName: gateway}}
}

func TestPoliciesTargetGateways(t *testing.T) {
	for _, home := range []string{"edge", mesh.IstioNamespace} { // a root namespace gives a target no wider reach
		s := apply(t, shop(t), targeting("AuthorizationPolicy", home+"/p", "rules: [{}]", "a", "b")+targeting("Telemetry", home+"/p", "", "a", "b")).Snapshot()
		for pod, want := range map[*mesh.Workload]bool{podOf(home, "a"): true, podOf(home, "b"): true, podOf(home, "c"): false, podOf("shop", "a"): false} {
			guarded := len(build.Guard(s, pod).Said) == 1
			reported := rule.SaidFor(pod.LabelSets(), rule.LevelsOf(pod.Name.Namespace, s.Mesh, s.Reports.At)) != rule.Said{}
			if guarded != want || reported != want {
				t.Errorf("policies of %s at Gateway %s: AuthorizationPolicy applies: %v, Telemetry applies: %v; want %v", home, pod.Name, guarded, reported, want)
			}
		}
	}
}

func TestEveryTargetOfAPolicyIsAnalyzed(t *testing.T) {
	const listener = "{name: http, port: 80, protocol: HTTP}"
	deny := func(id string, gateways ...string) string {
		return targeting("AuthorizationPolicy", id, "action: DENY, rules: [{from: [{source: {ipBlocks: [192.0.2.1]}}]}]", gateways...)
	}
	base := shop(t).Apply(mesh.SetWorkload{Workload: podOf("edge", "a")}, mesh.SetWorkload{Workload: podOf("edge", "b")})
	for _, c := range []struct{ reason, documents, want string }{
		{"both targets have pods", deny("edge/p", "a", "b"), ""},
		{"the second target is misspelt", deny("edge/p", "a", "bb"), "AuthorizationPolicy edge/p ISM0124"},
		{"the target is in another namespace", deny("istio-system/p", "a"), "AuthorizationPolicy istio-system/p ISM0124"},
		{"plain machines share their gateways", gateway(listener) + deny("edge/p", "web"), "AuthorizationPolicy edge/p ISM0124"},
		{"a Telemetry's second target is misspelt", targeting("Telemetry", "edge/p", "", "a", "bb"), "Telemetry edge/p ISM0124"},
		{"two Telemetries share a target", targeting("Telemetry", "edge/p", "", "a", "b") + targeting("Telemetry", "edge/q", "", "b"), "Telemetry edge/q " + mesh.CodeTwoTelemetries},
		{"JWTs are verified at the second target too", targeting("RequestAuthentication", "edge/jwt", "jwtRules: [{issuer: a, jwksUri: 'https://a.test/keys'}]", "a", "b") +
			targeting("AuthorizationPolicy", "edge/p", "rules: [{from: [{source: {requestPrincipals: ['*']}}]}]", "b"), ""},
	} {
		if got := codes(apply(t, base, c.documents).Snapshot()); got != c.want {
			t.Errorf("%s: findings %q, want %q", c.reason, got, c.want)
		}
	}
}

func TestMissingTargetIsReportedAtTheFieldAsWritten(t *testing.T) {
	const ref = "{group: gateway.networking.k8s.io, kind: Gateway, name: missing}"
	for _, kind := range []string{"AuthorizationPolicy", "RequestAuthentication", "Telemetry"} {
		for field, value := range map[string]string{"targetRef": ref, "targetRefs": "[" + ref + "]"} {
			found := analyze.All(apply(t, shop(t), object(kind, "edge/p", "{"+field+": "+value+"}")).Snapshot())
			if !slices.ContainsFunc(found, func(f mesh.Finding) bool { return f.Code == mesh.CodeNoTarget && f.Path == "spec."+field }) {
				t.Errorf("%s: findings %+v, want %s at spec.%s", kind, found, mesh.CodeNoTarget, field)
			}
		}
	}
}

func TestWhatOnlyIstioServesIsReported(t *testing.T) {
	of := func(class string) string {
		return strings.Replace(gateway("{name: mesh, port: 15008, protocol: HBONE}"), "gatewayClassName: isthmus", "gatewayClassName: "+class, 1)
	}
	deny := targeting("AuthorizationPolicy", "edge/p", "action: DENY, rules: [{}]", "web")
	waived := strings.Replace(deny, "metadata: {", "metadata: {annotations: {isthmus.dev/waive-guard: 'true'}, ", 1)
	stored := mesh.ObjectName{Kind: "AuthorizationPolicy", Namespace: "edge", Name: "q"}
	atService := mesh.SetObject{Name: stored, Findings: []mesh.Finding{{Code: mesh.CodeUnenforcedGuard, Level: mesh.LevelWarning}}}
	for _, c := range []struct {
		reason, documents, code, fix string
		level                        mesh.Level
		updates                      []mesh.Update
	}{
		{"a policy at a waypoint", of("istio-waypoint") + deny, mesh.CodeUnenforcedGuard, "waive-guard", mesh.LevelError, nil},
		{"the waypoint has pods", of("istio-waypoint") + deny, mesh.CodeUnenforcedGuard, "", mesh.LevelError,
			[]mesh.Update{mesh.SetWorkload{Workload: podOf("edge", "web")}}},
		{"the policy is waived", of("istio-waypoint") + waived, mesh.CodeNoTarget, "", mesh.LevelWarning, nil},
		{"a stored policy at a Service", of("other"), mesh.CodeUnenforcedGuard, "", mesh.LevelError, []mesh.Update{atService}},
		{"Istio's class", of("istio"), mesh.CodeListener, "gatewayAPI.adoptIstioClass", mesh.LevelWarning, nil},
	} {
		found := analyze.All(apply(t, world.Folded{}.Apply(c.updates...), c.documents).Snapshot())
		if !slices.ContainsFunc(found, func(f mesh.Finding) bool {
			return f.Code == c.code && f.Level == c.level && strings.Contains(f.Fix, c.fix)
		}) {
			t.Errorf("%s: findings %+v, want %s %s", c.reason, found, c.level, c.code)
		}
	}
}
