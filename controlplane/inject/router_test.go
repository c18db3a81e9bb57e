package inject

import (
	"fmt"
	"strings"
	"testing"
)

func TestFixedImageGatewayMovesByOurLabel(t *testing.T) {
	const pod = `{metadata: {labels: {sidecar.istio.io/inject: "false", %s}}, spec: {serviceAccountName: edge,
  containers: [{name: istio-proxy, image: proxyv2, args: [proxy, router], ports: [{containerPort: 8443}],
    volumeMounts: [{name: istiod-ca-cert, mountPath: /ca}, {name: certs, mountPath: /etc/istio/certs}]}],
  volumes: [{name: istiod-ca-cert, configMap: {name: root}}, {name: certs, secret: {secretName: public}}]}}`
	moved := mustAdmit(t, gatewayConfig, fmt.Sprintf(pod, "isthmus.dev/inject: enabled"))
	if !isGateway(moved.Pod) || moved.Spec.Containers[0].Image != gatewayConfig.Image || len(moved.Warnings) > 0 {
		t.Errorf("got %s", moved.text)
	}
	for text, want := range map[string]bool{"8443": true, "/etc/istio/certs": true, "public": true, "istiod-ca-cert": false, "router": false} {
		if strings.Contains(string(moved.text), text) != want {
			t.Errorf("want %q: %t, got %s", text, want, moved.text)
		}
	}
	if left := mustAdmit(t, Config{IgnoreIstioLabels: true}, fmt.Sprintf(pod, "app: edge")); left.Skipped == "" || len(left.Patch) > 0 {
		t.Errorf("without the label: got %s", left.text)
	}
}
