package gatewayapi

import (
	"strings"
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

func TestServiceHasNoIPFamilyPolicyByDefault(t *testing.T) {
	gateway, _ := stored(t, config.KindAPIGateway, "spec: {gatewayClassName: isthmus}")
	service := Template{Balancer: DefaultBalancer()}.objects(gateway, nil)["Service"]
	if got, set, _ := unstructured.NestedString(service, "spec", "ipFamilyPolicy"); set {
		t.Errorf("ipFamilyPolicy is %q, which would change existing Services", got)
	}
}

func TestServiceIsDualStackOnRequestUnlessRestrictedToIPv4(t *testing.T) {
	dual, err := ParseBalancer(`{"ipFamilyPolicy": "PreferDualStack"}`)
	if err != nil {
		t.Fatal(err)
	}
	const ranges = "infrastructure: {annotations: {service.beta.kubernetes.io/load-balancer-source-ranges: "
	for fields, want := range map[string]string{
		"":                                 "PreferDualStack",
		"addresses: [{value: 192.0.2.1}],": "SingleStack",
		ranges + "192.0.2.0/24}},":         "SingleStack IPv4",
		ranges + "'2001:db8::/32'}},":      "SingleStack IPv6",
		ranges + "'192.0.2.0/24,2001:db8::/32'}},": "PreferDualStack",
	} {
		gateway, _ := stored(t, config.KindAPIGateway, "spec: {"+fields+" gatewayClassName: isthmus}")
		service := Template{Balancer: dual}.objects(gateway, nil)["Service"]
		policy, _, _ := unstructured.NestedString(service, "spec", "ipFamilyPolicy")
		families, _, _ := unstructured.NestedStringSlice(service, "spec", "ipFamilies")
		if got := strings.Join(append([]string{policy}, families...), " "); got != want {
			t.Errorf("%q: ipFamilyPolicy and ipFamilies are %q, want %q", fields, got, want)
		}
	}
}

func TestServiceHasTheHealthPortOnRequest(t *testing.T) {
	for value, want := range map[string]int{"": 0, "false": 0, "yes please": 0, "true": 1} {
		gateway, _ := stored(t, config.KindAPIGateway, "spec: {gatewayClassName: isthmus}")
		gateway.SetAnnotations(map[string]string{"isthmus.dev/expose-health": value})
		ports := items(below(Template{}.objects(gateway, nil)["Service"], "spec"), "ports")
		if len(ports) != want || want > 0 && ports[0]["targetPort"] != int64(15021) {
			t.Errorf("%q: the ports are %v", value, ports)
		}
	}
}
