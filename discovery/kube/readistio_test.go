package kube

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/internal/istioinstall"
)

func TestMigrationRoleOfPods(t *testing.T) {
	const ours, istios = "spec: {initContainers: [{name: isthmus-proxy}]}", "spec: {containers: [{name: istio-proxy, args: [proxy, "
	for text, want := range map[string]istioinstall.Role{
		"spec: {containers: [{name: app}]}":                                istioinstall.None,
		"spec: {initContainers: [{name: istio-proxy}]}":                    istioinstall.IstioSidecar,
		istios + "sidecar]}]}, status: {phase: Failed}":                    istioinstall.None,
		istios + "ztunnel]}]}":                                             istioinstall.None,
		istios + "router]}]}":                                              istioinstall.IstioIngress,
		istios + "router]}]}, metadata: {labels: {istio: egressgateway}}":  istioinstall.IstioEgress,
		"metadata: {annotations: {ambient.istio.io/redirection: enabled}}": istioinstall.IstioAmbient,
		"metadata: {labels: {app: istiod}}":                                istioinstall.Istiod,
		ours:                                                               istioinstall.IsthmusUnlabelled,
		ours + ", metadata: {labels: {security.istio.io/tlsMode: istio}}":  istioinstall.Isthmus,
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
