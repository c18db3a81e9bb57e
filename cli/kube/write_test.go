package kube

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// TestReplaced: an object is what its document says, and keeps what is not its writer's.
func TestReplaced(t *testing.T) {
	object := func(text string) *unstructured.Unstructured {
		t.Helper()
		u := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(text), &u.Object); err != nil {
			t.Fatal(err)
		}
		return u
	}
	for _, test := range []struct{ why, now, document, want string }{
		{
			"a field that was left out is gone, whoever wrote it",
			"{kind: DestinationRule, metadata: {name: a, uid: u, resourceVersion: '7', annotations: {team: x}}, spec: {host: a, trafficPolicy: {tls: {mode: SIMPLE}, outlierDetection: {}}}, status: {a: b}}",
			"{kind: DestinationRule, metadata: {name: a, labels: {new: 'yes'}, annotations: {more: z}}, spec: {host: a, trafficPolicy: {tls: {mode: SIMPLE}}}}",
			"{kind: DestinationRule, metadata: {name: a, uid: u, resourceVersion: '7', labels: {new: 'yes'}, annotations: {team: x, more: z}}, spec: {host: a, trafficPolicy: {tls: {mode: SIMPLE}}}, status: {a: b}}",
		},
		{
			"a Service keeps its address",
			"{kind: Service, metadata: {name: a}, spec: {clusterIP: 10.0.0.1, ports: [{port: 80}]}}",
			"{kind: Service, metadata: {name: a}, spec: {ports: [{port: 81}]}}",
			"{kind: Service, metadata: {name: a}, spec: {clusterIP: 10.0.0.1, ports: [{port: 81}]}}",
		},
	} {
		now := object(test.now)
		if diff := cmp.Diff(object(test.want).Object, replaced(now, object(test.document)).Object); diff != "" {
			t.Errorf("%s: -want +got:\n%s", test.why, diff)
		}
		if diff := cmp.Diff(object(test.now).Object, now.Object); diff != "" {
			t.Errorf("%s: what there was has changed:\n%s", test.why, diff)
		}
	}
}
