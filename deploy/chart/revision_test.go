package chart

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"
)

func TestInjectorActsAsAnIstioRevision(t *testing.T) {
	text, err := Rendered(nil, []string{"injection.istioLabel=false"})
	_, text, _ = bytes.Cut(text, []byte("# templates/injection.yaml"))
	var config admissionv1.MutatingWebhookConfiguration
	if err := errors.Join(err, yaml.UnmarshalStrict(text, &config)); err != nil {
		t.Fatal(err)
	}
	matches := func(written *metav1.LabelSelector, list string) bool {
		selector, badSelector := metav1.LabelSelectorAsSelector(written)
		set, badSet := labels.ConvertSelectorToLabelsMap(list)
		if err := errors.Join(badSelector, badSet); err != nil {
			t.Fatal(err)
		}
		return selector.Matches(set)
	}
	const ours, other, in, out = "istio.io/rev=isthmus", "istio.io/rev=stable", "sidecar.istio.io/inject=true", "sidecar.istio.io/inject=false"
	for _, c := range []struct {
		namespace, pod string
		want           bool
	}{
		{ours, "", true}, {ours, other, true}, {ours, in, true}, {ours, out, false}, {ours, "isthmus.dev/inject=disabled", false},
		{"", ours, true}, {"", ours + "," + in, true}, {"", ours + "," + out, false}, {"", in, false}, {"", other, false},
		{other, ours, false}, {ours + ",istio-injection=enabled", "", false}, {"istio-injection=disabled", ours, false},
		{"isthmus.dev/inject=enabled", out, true},
	} {
		if got := slices.ContainsFunc(config.Webhooks, func(w admissionv1.MutatingWebhook) bool {
			return matches(w.NamespaceSelector, c.namespace) && matches(w.ObjectSelector, c.pod)
		}); got != c.want {
			t.Errorf("namespace %q, pod %q: selected %t", c.namespace, c.pod, got)
		}
	}
}
