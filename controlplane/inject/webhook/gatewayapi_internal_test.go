package webhook

import (
	"fmt"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestOnlySupportedGatewayAPIKindsGetWarnings(t *testing.T) {
	const group = "gateway.networking.k8s.io"
	for kind, warned := range map[string]bool{"UDPRoute": false, "TLSRoute": true, "Gateway": true} {
		q := &admissionv1.AdmissionRequest{Operation: admissionv1.Create, Namespace: "shop"}
		q.Kind = metav1.GroupVersionKind{Group: group, Version: "v1", Kind: kind}
		q.Object.Raw = fmt.Appendf(nil, `{"apiVersion": "%s/v1", "kind": %q, "metadata": {"name": "a"}, "spec": {}}`, group, kind)
		if got := (Config{}).warn(t.Context(), q); !got.Allowed || (len(got.Warnings) > 0) != warned {
			t.Errorf("%s: allowed %t with warnings %q, want warnings: %t", kind, got.Allowed, got.Warnings, warned)
		}
	}
}
