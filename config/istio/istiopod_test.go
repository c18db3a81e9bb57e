package istio

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

func TestOriginalUndoesInjection(t *testing.T) {
	const router = "spec: {containers: [{name: istio-proxy, image: proxyv2, args: [proxy, router]}]}"
	for injected, original := range map[string]string{
		router: router,
		"metadata: {annotations: {sidecar.istio.io/status: damaged}}\n" + router: "spec: {containers: [{name: istio-proxy, image: auto}]}",
		`
metadata: {annotations: {sidecar.istio.io/status: '{"volumes": ["istio-data"]}', prometheus.io/port: "15020", prometheus.io/path: /stats,
  proxy.istio.io/overrides: '{"initContainers": [{"name": "istio-proxy", "workingDir": "/a"}]}'}}
spec:
  volumes: [{name: istio-data}, {name: own}]
  containers: [{name: app, readinessProbe: {periodSeconds: 3, httpGet: {port: 15020}}}]
  initContainers: [{name: istio-init}, {name: istio-proxy, image: proxyv2, env: [
    {name: ISTIO_KUBE_APP_PROBERS, value: '{"/app-health/app/readyz": {"tcpSocket": {"port": 80}}}'},
    {name: ISTIO_PROMETHEUS_ANNOTATIONS, value: '{"port": "9090", "path": ""}'}]}]`: `
metadata: {annotations: {prometheus.io/port: "9090"}}
spec:
  volumes: [{name: own}]
  containers: [{name: app, readinessProbe: {periodSeconds: 3, tcpSocket: {port: 80}}}, {name: istio-proxy, image: auto, workingDir: /a}]`,
	} {
		read := func(text string) (p *corev1.Pod) {
			if err := yaml.UnmarshalStrict([]byte(text), &p); err != nil {
				t.Fatal(err)
			}
			return p
		}
		pod := read(injected)
		if diff := cmp.Diff(read(original), OriginalPod(pod), cmpopts.EquateEmpty()) + cmp.Diff(read(injected), pod); diff != "" {
			t.Errorf("%s\n-want +got:\n%s", injected, diff)
		}
	}
}
