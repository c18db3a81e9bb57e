package gatewayapi

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/config"
)

func TestServiceInheritsGatewayMetadataAsInIstio(t *testing.T) {
	const balancer = "networking.gke.io/load-balancer-type"
	for infrastructure, want := range map[string]struct {
		annotations map[string]string
		pool        string
	}{
		"":                                       {map[string]string{balancer: "Internal"}, "private"},
		"infrastructure: {},":                    {map[string]string{balancer: "Internal"}, "private"},
		"infrastructure: {labels: {a: b}},":      {map[string]string{balancer: "Internal"}, ""},
		"infrastructure: {annotations: {a: b}},": {map[string]string{"a": "b"}, "private"},
		"infrastructure: {annotations: {}},":     {map[string]string{}, "private"},
	} {
		gateway, _ := stored(t, config.KindAPIGateway, "spec: {"+infrastructure+" gatewayClassName: isthmus}")
		gateway.SetLabels(map[string]string{"pool": "private", "istio.io/rev": "stable"})
		gateway.SetAnnotations(map[string]string{
			balancer: "Internal", "kubectl.kubernetes.io/last-applied-configuration": "{}", "argocd.argoproj.io/tracking-id": "a",
		})
		service := unstructured.Unstructured{Object: Template{}.objects(gateway, nil)["Service"]}
		if diff := cmp.Diff(want.annotations, service.GetAnnotations()); diff != "" {
			t.Errorf("%q: annotations (-want +got):\n%s", infrastructure, diff)
		}
		if labels := service.GetLabels(); labels["pool"] != want.pool || labels["istio.io/rev"] != "" {
			t.Errorf("%q: labels %v, want the pool %q and no revision", infrastructure, labels, want.pool)
		}
	}
}
