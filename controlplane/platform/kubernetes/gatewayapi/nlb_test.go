package gatewayapi

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestExistingLoadBalancerFollowsPolicyButKeepsItsController(t *testing.T) {
	b, err := ParseBalancer(`{"externalTrafficPolicy":"Cluster","annotations":{"` + awsType + `":"external"}}`)
	if err != nil {
		t.Fatal(err)
	}
	existing := &unstructured.Unstructured{Object: object{"spec": object{"type": "LoadBalancer"}}}
	existing.SetAnnotations(map[string]string{awsType: "nlb"})
	gateway := &unstructured.Unstructured{Object: object{"metadata": object{"name": "front"}, "spec": object{}}}
	for want, live := range map[string]*unstructured.Unstructured{"external": nil, "nlb": existing} {
		got := Template{Balancer: b.forService(live)}.objects(gateway, nil)["Service"]
		if below(got, "spec")["externalTrafficPolicy"] != "Cluster" || below(got, "metadata", "annotations")[awsType] != want {
			t.Errorf("got %v, want the policy Cluster and the type %s", got, want)
		}
	}
}
