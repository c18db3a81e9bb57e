package gatewayapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// stored returns an object, and its compiled form as an update.
func stored(t *testing.T, kind, rest string) (*unstructured.Unstructured, mesh.SetObject) {
	t.Helper()
	text, err := yaml.YAMLToJSON(fmt.Appendf(nil, "{apiVersion: gateway.networking.k8s.io/v1, kind: %s, metadata: {name: web, namespace: shop, generation: 1}, %s}", config.Kind{Name: kind}.Written(), rest))
	u := &unstructured.Unstructured{}
	if err != nil || u.UnmarshalJSON(text) != nil {
		t.Fatalf("%s: %v", rest, err)
	}
	o := config.Object{Kind: kind, Namespace: "shop", Name: "web", JSON: text}
	value, findings := config.Compile(o)
	return u, mesh.SetObject{Name: o.ID(), Value: value, Findings: findings}
}

const webGateway = `spec: {gatewayClassName: isthmus, addresses: [{value: 192.0.2.1}], infrastructure: {labels: {team: a, gateway.networking.k8s.io/gateway-name: other}, annotations: {a: b}},
	listeners: [{name: a, port: 80, protocol: HTTP}, {name: b, port: 80, protocol: HTTP, hostname: a.test}, {name: c, port: 443, protocol: TLS, tls: {mode: Passthrough}}]}`

func TestProvisioning(t *testing.T) {
	u, update := stored(t, config.KindAPIGateway, webGateway)
	s := world.Folded{}.Apply(update).Snapshot()
	objects := Template{}.objects(u, s.GatewayAPI.Own(update.Name).Listeners)
	for kind, wants := range map[string][]string{
		"Service":    {`"loadBalancerIP":"192.0.2.1"`, `"ports":[{"appProtocol":"http","name":"http-80","port":80,"protocol":"TCP","targetPort":80},{"name":"tls-443"`},
		"Deployment": {`"serviceAccountName":"web-isthmus"`, `"maxUnavailable":0`}, "ServiceAccount": nil,
	} {
		text, _ := json.Marshal(objects[kind])
		for _, want := range append(wants, `"team":"a"`, `"a":"b"`, `"controller":true`) {
			if !strings.Contains(string(text), want) || strings.Contains(string(text), "other") || strings.Contains(string(text), "replicas") {
				t.Errorf("%s lacks %s, has a replica count, or is labelled for another Gateway:\n%s", kind, want, text)
			}
		}
	}
	names := []string{nameFor("a.b"), nameFor("a-b"), nameFor("1"), nameFor(strings.Repeat("a", 63)), nameFor(strings.Repeat("a", 62))}
	for i, name := range names {
		if len(validation.IsDNS1035Label(name)) > 0 || slices.Contains(names[:i], name) {
			t.Errorf("%q is no Service name, or not unique", name)
		}
	}
}

func TestProgrammedWaitsForAcknowledgement(t *testing.T) {
	_, update := stored(t, config.KindAPIGateway, webGateway)
	name := mesh.WorkloadName{Namespace: "shop", Name: "pod"}
	pod := &mesh.Workload{Name: name, SecretReader: name, Ingress: true, Ready: true, Labels: map[string]string{mesh.LabelGatewayName: "web"}}
	state, status := world.Folded{}.Apply(update), &gatewayv1.GatewayStatus{}
	for _, step := range []struct {
		why          string
		update       mesh.Update
		acknowledged bool
		generation   int64
		want         bool
	}{
		{"no pod", update, true, 1, false},
		{"a pod that is behind", mesh.SetWorkload{Workload: pod}, false, 1, false},
		{"it acknowledges", update, true, 1, true},
		{"a route is in flight", update, false, 1, true},
		{"a new generation is in flight", update, false, 2, false},
		{"it acknowledges again", update, true, 2, true},
		{"the pod is gone", mesh.DeleteWorkload{Name: name}, true, 2, false},
	} {
		state = state.Apply(step.update)
		s, c := state.Snapshot(), New(Config{Acknowledged: func(*world.Snapshot, mesh.WorkloadName) bool { return step.acknowledged }})
		listeners := s.GatewayAPI.ListenerStatuses(s.GatewayAPI.Own(update.Name), nil, s)
		pending := c.awaitProxies(s, s.Fronts.At(update.Name).Listen, listeners, status, step.generation)
		if status.Listeners = listenerStatuses(listeners, status.Listeners, pending, step.generation); (pending.Reason == "") != step.want {
			t.Errorf("%s: pending %+v, want programmed: %v", step.why, pending, step.want)
		}
	}
}

func TestRouteStatusTouchesOnlyOwnEntries(t *testing.T) {
	_, gateway := stored(t, config.KindAPIGateway, webGateway)
	entry := func(parent, controller string) string {
		return "{parentRef: {name: " + parent + "}, controllerName: " + controller + ", conditions: [{type: Accepted, status: 'True', reason: Theirs, message: '', lastTransitionTime: '2026-01-01T00:00:00Z'}]}"
	}
	for rules, want := range map[string]string{
		"{backendRefs: [{name: gone, port: 80}]}":                    "theirs Theirs; web Accepted BackendNotFound; ",
		"{matches: [{path: {type: RegularExpression, value: '('}}]}": "theirs Theirs; web UnsupportedValue ResolvedRefs; ",
	} {
		u, route := stored(t, config.KindHTTPRoute, "spec: {parentRefs: [{name: web}, {name: theirs}], rules: ["+rules+"]}, status: {parents: ["+
			entry("stale", mesh.GatewayController)+", "+entry("theirs", "example.com/other")+"]}")
		s, o := world.Folded{}.Apply(gateway, route).Snapshot(), route.Value.(*rule.Object)
		status, got := routeStatus(s, o, u).(*gatewayv1.RouteStatus), ""
		for _, p := range status.Parents {
			got += string(p.ParentRef.Name)
			for _, c := range p.Conditions {
				got += " " + c.Reason
			}
			got += "; "
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", rules, got, want)
		}
		var err error
		if u.Object["status"], err = runtime.DefaultUnstructuredConverter.ToUnstructured(status); err != nil || routeStatus(s, o, u) != nil {
			t.Errorf("%s: the status is written again: %v", rules, err)
		}
	}
}
