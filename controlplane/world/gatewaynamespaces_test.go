package world

import (
	"slices"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

func TestOnlyListedNamespacesHaveSharedGateways(t *testing.T) {
	set := func(text string) mesh.SetObject {
		objects, findings := config.Decode([]config.File{{Data: []byte(text)}}, "shop")
		if len(objects) != 1 {
			t.Fatal(findings)
		}
		return mesh.SetObject{Name: objects[0].ID(), Value: objects[0].Value}
	}
	gateway := set(`{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: web},
  spec: {selector: {app: edge}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [a.test]}]}}`)
	running := Folded{}.Apply(gateway)
	for _, c := range [][2]string{{"{gatewayNamespaces: [edge]}", "edge"}, {"{}", "istio-ingress"}} {
		settings := set("{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system}, " +
			"spec: " + c[0] + "}")
		running = running.Apply(settings)
		for _, state := range []Folded{running, Folded{}.Apply(settings, gateway)} {
			got := slices.DeleteFunc([]string{"shop", "edge", "istio-ingress", "tenant"}, func(namespace string) bool {
				pod := &mesh.Workload{Name: mesh.WorkloadName{Namespace: namespace}, Labels: map[string]string{"app": "edge"}}
				return !state.Snapshot().Fronts.At(gateway.Name).Listen.Configures(pod)
			})
			if want := []string{"shop", c[1]}; !slices.Equal(got, want) {
				t.Errorf("%s: served in %v, want %v", c[0], got, want)
			}
		}
	}
}
