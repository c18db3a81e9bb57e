package kube

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config/istio"
)

func TestMigrationRoleOfPods(t *testing.T) {
	const ours, istios = "spec: {initContainers: [{name: isthmus-proxy}]}", "spec: {containers: [{name: istio-proxy, args: [proxy, "
	for text, want := range map[string]istio.Role{
		"spec: {containers: [{name: app}]}":                                istio.None,
		"spec: {initContainers: [{name: istio-proxy}]}":                    istio.IstioSidecar,
		istios + "sidecar]}]}, status: {phase: Failed}":                    istio.None,
		istios + "ztunnel]}]}":                                             istio.None,
		istios + "router]}]}":                                              istio.IstioIngress,
		istios + "router]}]}, metadata: {labels: {istio: egressgateway}}":  istio.IstioEgress,
		"metadata: {annotations: {ambient.istio.io/redirection: enabled}}": istio.IstioAmbient,
		"metadata: {labels: {app: istiod}}":                                istio.Istiod,
		ours:                                                               istio.IsthmusUnlabelled,
		ours + ", metadata: {labels: {security.istio.io/tlsMode: istio}}":  istio.Isthmus,
	} {
		var pod corev1.Pod
		if err := yaml.Unmarshal([]byte("{"+text+"}"), &pod); err != nil {
			t.Fatal(err)
		}
		if got := migrationRole(&pod); got != want {
			t.Errorf("%s: role %d, want %d", text, got, want)
		}
	}
}
