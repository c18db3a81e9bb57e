package gatewayapi

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
)

func TestGatewaysGetThePlatformsBalancerSettings(t *testing.T) {
	balancer, err := ParseBalancer(`{"annotations": {"type": "nlb", "zones": "all"}, "minReadySeconds": 60, "deregistrationSeconds": 30}`)
	if err != nil {
		t.Fatal(err)
	}
	existing := func(kind string, annotations object) *unstructured.Unstructured {
		return &unstructured.Unstructured{Object: object{"metadata": object{"annotations": annotations}, "spec": object{"type": kind}}}
	}
	for _, c := range []struct {
		why     string
		own     map[string]string
		service *unstructured.Unstructured
		want    string
	}{
		{"a new Service", nil, nil, "map[type:nlb zones:all]"},
		{"the Gateway's own value", map[string]string{"type": "external"}, nil, "map[type:external zones:all]"},
		{"an existing load balancer", nil, existing("LoadBalancer", object{"zones": "one"}), "map[zones:all]"},
		{"a Service that gets a load balancer", nil, existing("NodePort", object{}), "map[type:nlb zones:all]"},
		{"no load balancer", map[string]string{annotationServiceType: "NodePort"}, nil, "map[" + annotationServiceType + ":NodePort]"},
	} {
		gateway, _ := stored(t, config.KindAPIGateway, "spec: {gatewayClassName: isthmus}")
		gateway.SetAnnotations(c.own)
		objects := Template{Balancer: balancer.forService(c.service)}.objects(gateway, nil)
		if got := fmt.Sprint((&unstructured.Unstructured{Object: objects["Service"]}).GetAnnotations()); got != c.want {
			t.Errorf("%s: the annotations are %s, want %s", c.why, got, c.want)
		}
		text, _ := json.Marshal(objects["Deployment"])
		for _, want := range []string{`"minReadySeconds":60`, `"sleep":{"seconds":30}`, `"terminationGracePeriodSeconds":70`} {
			if !strings.Contains(string(text), want) {
				t.Errorf("%s: the Deployment lacks %s: %s", c.why, want, text)
			}
		}
	}
	for _, invalid := range []string{"", `{"minReadySeconds": -1}`, `{"annotations": []}`} {
		if _, err := ParseBalancer(invalid); err == nil {
			t.Errorf("%q was accepted", invalid)
		}
	}
}

func TestServicePortsDeclareHTTPAndHTTPS(t *testing.T) {
	gateway, update := stored(t, config.KindAPIGateway, `spec: {gatewayClassName: isthmus, listeners: [
		{name: a, port: 80, protocol: HTTP},
		{name: b, port: 443, protocol: HTTPS, hostname: b.test, tls: {certificateRefs: [{name: tls}]}},
		{name: c, port: 443, protocol: TLS, hostname: c.test, tls: {mode: Passthrough}},
		{name: d, port: 8443, protocol: TLS, tls: {mode: Passthrough}}]}`)
	listeners := world.Folded{}.Apply(update).Snapshot().GatewayAPI.Own(update.Name).Listeners
	var got []any
	for _, port := range (Template{}).objects(gateway, listeners)["Service"]["spec"].(object)["ports"].([]any) {
		got = append(got, port.(object)["name"], port.(object)["appProtocol"])
	}
	if want := "[http-80 http tls-443 https tls-8443 <nil>]"; fmt.Sprint(got) != want {
		t.Errorf("the ports' names and protocols are %v, want %s", got, want)
	}
}
