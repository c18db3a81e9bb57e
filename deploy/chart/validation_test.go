package chart

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
)

// validationPaths renders the chart and returns the paths that the API server calls for a resource in a namespace.
func validationPaths(t *testing.T, set, group, resource string, namespace labels.Set) string {
	t.Helper()
	values := map[string]any{}
	if err := Set(values, set); err != nil {
		t.Fatal(err)
	}
	text, err := Render(Options{Values: values})
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ = bytes.Cut(text, []byte("# templates/validation.yaml"))
	var c admissionregistrationv1.ValidatingWebhookConfiguration
	if err := yaml.UnmarshalStrict(text, &c); err != nil {
		t.Fatal(err)
	}
	var paths []string
	for _, hook := range c.Webhooks {
		selector, err := metav1.LabelSelectorAsSelector(hook.NamespaceSelector)
		if err != nil || *hook.FailurePolicy != admissionregistrationv1.Ignore {
			t.Fatalf("%s: failurePolicy %s, %v", hook.Name, *hook.FailurePolicy, err)
		}
		for _, r := range hook.Rules {
			if !slices.Equal(r.Operations, []admissionregistrationv1.OperationType{"CREATE", "UPDATE"}) {
				t.Errorf("%s is called for %v", hook.Name, r.Operations)
			}
			if (hook.NamespaceSelector == nil || selector.Matches(namespace)) && slices.Contains(r.APIGroups, group) && (r.Resources[0] == "*" || slices.Contains(r.Resources, resource)) {
				paths = append(paths, *hook.ClientConfig.Service.Path)
			}
		}
	}
	return strings.Join(paths, " ")
}

func TestValidatingWebhookScope(t *testing.T) {
	const istio, besideIstio = "security.istio.io", "injection.istioLabel=false"
	meshed, system := labels.Set{"isthmus.dev/inject": "enabled"}, labels.Set{"kubernetes.io/metadata.name": Namespace}
	type row struct {
		why, set, group, resource string
		namespace                 labels.Set
		want                      string
	}
	rows := []row{
		{"Services are Kubernetes' own", "", "", "services", meshed, ""},
		{"the Gateway API has other controllers", "", "gateway.networking.k8s.io", "gateways", meshed, "/validate/warn"},
		{"the control plane writes ServiceImports", "", "multicluster.x-k8s.io", "serviceimports", meshed, ""},
		{"warnings only", "validation.mode=warn", istio, "authorizationpolicies", meshed, "/validate/warn"},
		{"values of an earlier release", "validation=null", istio, "authorizationpolicies", meshed, "/validate"},
		{"next to Istio, in its namespace", besideIstio, istio, "authorizationpolicies", labels.Set{"istio-injection": "enabled"}, "/validate/warn"},
		{"next to Istio, in our revision", besideIstio, istio, "authorizationpolicies", labels.Set{"istio.io/rev": "isthmus"}, "/validate"},
		{"next to Istio, in ours", besideIstio, istio, "authorizationpolicies", meshed, "/validate"},
		{"next to Istio, in the root namespace", besideIstio, istio, "authorizationpolicies", system, "/validate"},
		{"next to Istio, our own API", besideIstio, "isthmus.dev", "ratelimits", nil, "/validate"},
	}
	for _, k := range config.Kinds() {
		if k.IsGatewayAPI() {
			rows = append(rows, row{k.Name, "", k.Group, k.Resource(), nil, "/validate/warn"})
		} else if k.Name != config.KindService {
			rows = append(rows, row{k.Name, "", k.Group, k.Resource(), nil, "/validate"})
		}
	}
	for _, c := range rows {
		if got := validationPaths(t, c.set, c.group, c.resource, c.namespace); got != c.want {
			t.Errorf("%s: calls %q, want %q", c.why, got, c.want)
		}
	}
	if _, err := Render(Options{Values: map[string]any{"validation": map[string]any{"mode": "rejct"}}}); err == nil {
		t.Error("an unknown mode is accepted")
	}
}
