package inject

import "testing"

func TestGatewayUserComesFromTheOpenShiftRange(t *testing.T) {
	for security, want := range map[string]int64{"{}": 1000689999, "{runAsUser: 1000680000}": 1000680000} {
		pod := read(t, []byte(`{metadata: {annotations: {inject.istio.io/templates: gateway}},
  spec: {containers: [{name: istio-proxy, image: auto, securityContext: `+security+`}]}}`))
		got, err := injectedIn(t, gatewayConfig, map[string]string{uidRangeAnnotation: "1000680000/10000"}, pod)
		if err != nil {
			t.Fatal(err)
		}
		if user := userOf(&got.Spec.Containers[0]); user != want || !isGateway(got) {
			t.Errorf("with the security context %s, the gateway's user is %d, want %d", security, user, want)
		}
	}
}
