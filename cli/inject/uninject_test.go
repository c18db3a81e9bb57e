package inject

import (
	"reflect"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/controlplane/inject"
)

func TestUninjectRestoresTheManifest(t *testing.T) {
	const original = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  template:
    metadata:
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9090", prometheus.io/path: /stats}
    spec:
      initContainers: [{name: migrate, image: web}]
      containers:
      - name: web
        image: web
        readinessProbe: {httpGet: {path: /ready, port: 8080, httpHeaders: [{name: X-Cost, value: $5}]}, timeoutSeconds: 3}
        livenessProbe: {tcpSocket: {port: 8080}}
        lifecycle: {preStop: {httpGet: {path: /quit, port: 8080}}}
`
	for _, cni := range []bool{false, true} {
		injected, _, err := Inject([]byte(original), inject.Config{Image: "example.com/isthmus-proxy", CNI: cni})
		if err != nil || !strings.Contains(string(injected), "/app-health/") {
			t.Fatalf("inject: %v\n%s", err, injected)
		}
		restored, results, err := editAll(injected, inject.Remove)
		if err != nil || !reflect.DeepEqual(results, []Result{{Object: "Deployment shop/web"}}) {
			t.Fatalf("uninject: %+v, %v", results, err)
		}
		var got, want appsv1.Deployment
		if yaml.Unmarshal(restored, &got) != nil || yaml.Unmarshal([]byte(original), &want) != nil || !equality.Semantic.DeepEqual(got, want) {
			t.Errorf("CNI %t: the manifest differs from the original:\n%s", cni, restored)
		}
	}
	same, results, err := editAll([]byte(original), inject.Remove)
	if err != nil || string(same) != original || results[0].Left != "it has no Isthmus sidecar" {
		t.Errorf("a manifest without a sidecar: %+v, %v\n%s", results, err, same)
	}
}
