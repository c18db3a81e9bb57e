package kube

import (
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/mesh"
)

func TestNamespaceAnnotationIsCompiled(t *testing.T) {
	for _, c := range []struct {
		annotations map[string]string
		want        any
		findings    int
	}{
		{map[string]string{"team": "a"}, nil, 0},
		{map[string]string{mesh.AnnotationGlobal: "true"}, &mesh.Namespace{Global: true}, 0},
		{map[string]string{mesh.AnnotationGlobal: "false"}, &mesh.Namespace{}, 0},
		{map[string]string{mesh.AnnotationGlobal: "yes"}, nil, 1},
	} {
		u := &unstructured.Unstructured{}
		u.SetAnnotations(c.annotations)
		if got := namespaceSetting("shop", u); !reflect.DeepEqual(got.Value, c.want) || len(got.Findings) != c.findings {
			t.Errorf("%v gives %+v, want %+v and %d findings", c.annotations, got, c.want, c.findings)
		}
	}
}

func TestWorkloadIsNamedAfterItsTopController(t *testing.T) {
	for _, c := range []struct{ kind, owner, label, want string }{
		{"ReplicaSet", "pay-6f7c9", "pod-template-hash", "pay"},
		{"ReplicaSet", "pay-6f7c9", "rollouts-pod-template-hash", "pay"},
		{"Job", "report-29461234", "job-name", "report"},
		{"Job", "migrate-2", "job-name", "migrate-2"},
	} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Labels:          map[string]string{c.label: "6f7c9"},
			OwnerReferences: []metav1.OwnerReference{{Kind: c.kind, Name: c.owner, Controller: new(true)}},
		}}
		if got := ownerOf(pod); got != c.want {
			t.Errorf("%+v: the workload is %q", c, got)
		}
	}
}

func TestNamespaceWithMistakenKeyGetsWarning(t *testing.T) {
	for key, want := range map[string]int{
		"isthmus.dev/inject": 0, "isthmus.dev/injection": 1, "isthmus.dev/global": 1, "isthmus.dev/export-to": 1,
	} {
		u := &unstructured.Unstructured{}
		u.SetLabels(map[string]string{key: "true"})
		if got := namespaceSetting("shop", u); got.Value != nil || len(got.Findings) != want {
			t.Errorf("label %s: got %+v, want %d findings", key, got, want)
		}
	}
}
