package analyze_test

import (
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/analyze"
)

// TestTelemetry: what a Telemetry asks for and does not get is said.
func TestTelemetry(t *testing.T) {
	telemetry := func(namespace, name, spec string) string {
		return strings.Replace(object("Telemetry", namespace, name, spec), "networking", "telemetry", 1)
	}
	const off, on = "{accessLogging: [{disabled: true}]}", "{accessLogging: [{match: {mode: SERVER}}]}"
	for _, c := range []struct {
		reason, yaml string
		want         []string
		says         string
	}{
		{"logs of the mesh", telemetry("isthmus-system", "a", "{accessLogging: [{providers: [{name: envoy}]}], tracing: [{randomSamplingPercentage: 10}]}"), nil, ""},
		{"a provider that is not there", telemetry("shop", "a", "{accessLogging: [{}, {providers: [{name: loki}]}]}"),
			[]string{"warning ISM0316 Telemetry shop/a spec.accessLogging[1]"}, `no access log provider "loki"`},
		{"a provider of traces that is not there", telemetry("shop", "a", "{tracing: [{providers: [{name: zipkin}]}]}"),
			[]string{"warning ISM0316 Telemetry shop/a spec.tracing[0]"}, "opentelemetry: {}"},
		{"providers that are there", telemetry("shop", "a", "{tracing: [{providers: [{name: otel}]}], accessLogging: [{providers: [{name: loki}]}]}") +
			"---\napiVersion: isthmus.dev/v1alpha1\nkind: MeshSettings\nmetadata: {name: default, namespace: isthmus-system}\nspec: {extensionProviders: [{name: otel, opentelemetry: {}}, {name: loki, envoyFileAccessLog: {}}]}\n", nil, ""},
		{"two for the same", telemetry("shop", "a", on) + telemetry("shop", "b", on), []string{"warning ISM0310 Telemetry shop/b spec.selector"}, "shop/a is older"},
		{"two for others", telemetry("shop", "a", on) + telemetry("shop", "b", "{selector: {matchLabels: {app: reviews}}}"), nil, ""},
		{"workloads that there are not", telemetry("shop", "a", "{selector: {matchLabels: {app: review}}}"), []string{"warning ISM0220 Telemetry shop/a spec.selector"}, "selects none"},
		{"off above", telemetry("isthmus-system", "a", off) + telemetry("shop", "a", on), []string{"warning ISM0317 Telemetry shop/a spec.accessLogging[0]"}, "set disabled: false"},
		{"off, but not here", telemetry("isthmus-system", "a", off) + telemetry("shop", "a", "{accessLogging: [{disabled: false}]}"), nil, ""},
		{"Istio's root namespace", otherRoot + telemetry("istio-system", "a", on), []string{"warning ISM0218 Telemetry istio-system/a metadata.namespace"}, "the root namespace is isthmus-system"},
	} {
		all := analyze.All(cluster(t, c.yaml).Snapshot())
		if got := describe(all); !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.reason, got, c.want)
		}
		if c.says != "" && (len(all) != 1 || !strings.Contains(all[0].Message+all[0].Fix, c.says)) {
			t.Errorf("%s: %+v, want %q", c.reason, all, c.says)
		}
	}
}
