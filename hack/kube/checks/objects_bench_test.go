package checks

import (
	"fmt"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/yaml"
)

// ruled are the kinds of which each of manyServices has an object: what a large cluster brings from Istio.
var ruled = []struct {
	schema.GroupVersionResource
	kind, spec string // SERVICE stands for the service
}{
	{schema.GroupVersionResource{Group: "networking.istio.io", Version: "v1", Resource: "virtualservices"}, "VirtualService",
		`{hosts: [SERVICE], http: [{match: [{uri: {prefix: /v2}}], timeout: 2s, route: [{destination: {host: SERVICE}}]}, {route: [{destination: {host: SERVICE}}]}]}`},
	{schema.GroupVersionResource{Group: "networking.istio.io", Version: "v1", Resource: "destinationrules"}, "DestinationRule",
		`{host: SERVICE, trafficPolicy: {loadBalancer: {simple: LEAST_REQUEST}}}`},
	{schema.GroupVersionResource{Group: "security.istio.io", Version: "v1", Resource: "authorizationpolicies"}, "AuthorizationPolicy",
		`{selector: {matchLabels: {app: SERVICE}}, rules: [{to: [{operation: {methods: [GET]}}]}]}`},
	{schema.GroupVersionResource{Group: "security.istio.io", Version: "v1", Resource: "peerauthentications"}, "PeerAuthentication",
		`{selector: {matchLabels: {app: SERVICE}}, mtls: {mode: STRICT}}`},
	{schema.GroupVersionResource{Group: "telemetry.istio.io", Version: "v1", Resource: "telemetries"}, "Telemetry",
		`{selector: {matchLabels: {app: SERVICE}}, tracing: [{randomSamplingPercentage: 1}]}`},
}

// told is how long it takes until an object that is refused says so, among 5,000 others that were all made just before.
func (c *cluster) told(b *testing.B, namespace string) time.Duration {
	b.Helper()
	ctx := b.Context()
	c.kubectl(b, "delete", "validatingwebhookconfiguration", "isthmus-validate", "--ignore-not-found") // or the invalid object is not stored
	create := func(kind int, name, spec string) {
		o := &unstructured.Unstructured{}
		text := fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: %s}, spec: %s}", ruled[kind].GroupVersion(), ruled[kind].kind, name, spec)
		if err := yaml.Unmarshal([]byte(text), &o.Object); err != nil {
			b.Fatal(err)
		}
		if _, err := c.dynamic.Resource(ruled[kind].GroupVersionResource).Namespace(namespace).Create(ctx, o, metav1.CreateOptions{}); err != nil {
			b.Fatal(err)
		}
	}
	for kind := range ruled {
		for i := range manyServices {
			service := fmt.Sprintf("s%d", i)
			create(kind, service, strings.ReplaceAll(ruled[kind].spec, "SERVICE", service))
		}
	}
	create(0, "wrong", `{hosts: [s0], http: [{match: [{uri: {regex: "("}}], route: [{destination: {host: s0}}]}]}`) // to the API server it is any text
	start := time.Now()
	for {
		o, err := c.dynamic.Resource(ruled[0].GroupVersionResource).Namespace(namespace).Get(ctx, "wrong", metav1.GetOptions{})
		if err == nil && strings.Contains(fmt.Sprint(o.Object["status"]), "reason:Refused") {
			break
		}
		if time.Since(start) > patience {
			b.Fatalf("%v says nothing of its fault: %v", o, err)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return time.Since(start)
}
