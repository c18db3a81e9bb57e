package config

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
)

// storedSettings compiles MeshSettings with the given members of its annotations and spec.
func storedSettings(annotations, spec string) (*rule.Mesh, []mesh.Finding) {
	value, findings := Compile(Object{Kind: KindMeshSettings, Namespace: mesh.SystemNamespace, Name: MeshSettingsName, JSON: fmt.Appendf(nil,
		`{"apiVersion": "isthmus.dev/v1alpha1", "kind": "MeshSettings", "metadata": {"name": "default", "annotations": {%s}}, "spec": {%s}}`,
		annotations, spec)})
	if o, ok := value.(*rule.Object); ok {
		return o.Mesh, findings
	}
	return nil, findings
}

// sampleValues returns candidates for a setting's field. At least one must be valid and differ from the default.
func sampleValues(s *settings.Setting) (out []any) {
	switch s.Type {
	case settings.Bool:
		return []any{true, false}
	case settings.Int:
		return []any{s.Min, s.Max, s.Max + 1}
	case settings.ListMap:
		return []any{
			map[string][]string{"example.com": {"shop"}}, map[string][]string{"cluster.local": {istioRoot}},
			map[string][]string{"west": {"192.0.2.1:15443"}},
		}
	}
	for _, word := range append([]string{"shop", "region/eu"}, s.Values...) {
		if s.Type == settings.List {
			out = append(out, []string{word})
		} else {
			out = append(out, word)
		}
	}
	return out
}

func TestEverySettingFieldActs(t *testing.T) {
	unset, _ := storedSettings("", "")
	meshConfig := kinds()[KindMeshSettings].schema.(objectSchema).spec.(settingsSchema).schema
	for _, s := range settings.All() {
		if s.Field == "" {
			continue
		}
		if _, _, taken := meshConfig.field(s.Field); taken {
			t.Errorf("spec.%s hides a field of Istio's MeshConfig", s.Field)
		}
		acts := false
		for _, value := range sampleValues(s) {
			encoded, _ := json.Marshal(value)
			typed, findings := storedSettings("", fmt.Sprintf("%q: %s", s.Field, encoded))
			valid := !HasError(findings)
			if acts = acts || valid && !reflect.DeepEqual(typed, unset); s.Key == "" {
				continue
			}
			annotated, findings := storedSettings(fmt.Sprintf("%q: %q", s.Key, strings.Trim(fmt.Sprint(value), "[]")), "")
			if s == settings.Boundary {
				annotated.Localities.Boundaries.All.By = typed.Localities.Boundaries.All.By
			}
			if valid != (len(findings) == 0) || valid && !reflect.DeepEqual(typed, annotated) {
				t.Errorf("%s: %s gives %+v, but the annotation %+v with %v", s.Field, encoded, typed, annotated, findings)
			}
		}
		if !acts {
			t.Errorf("none of %v in spec.%s has an effect: read it in lowerMeshSettings, or extend sampleValues", sampleValues(s), s.Field)
		}
	}
}

func TestSettingFieldFindings(t *testing.T) {
	for _, c := range []struct {
		annotations, spec, want string
		invalid                 bool
	}{
		{`"isthmus.dev/lean": "True"`, `"lean": true`, "", false},
		{`"isthmus.dev/boundary": "region/us, region/eu"`, `"boundary": ["region/eu", "region/us"]`, "", false},
		{`"isthmus.dev/trust-edge": "True"`, `"failoverThreshold": 5e1, "lean": null, "gatewayKeepHeaders": []`, "", false},
		{`"isthmus.dev/lean": "true"`, `"lean": false`, "spec.lean takes precedence", false},
		{`"isthmus.dev/trust-edge": "false"`, `"trustEdge": true`, "contradicts spec.trustEdge", true},
		{"", `"trustEdg": false`, `did you mean "trustEdge"?`, true},
		{"", `"lean": "very"`, "expected true or false", true},
		{"", `"failoverThreshold": -1`, "from 0 to 100", true},
	} {
		_, findings := storedSettings(c.annotations, c.spec)
		if got := string(render(findings)); HasError(findings) != c.invalid || !strings.Contains(got, c.want) || c.want == "" && findings != nil {
			t.Errorf("annotations {%s}, spec {%s}: got %s, want %q", c.annotations, c.spec, got, c.want)
		}
	}
}

func TestInvalidBoundaryFieldStillRestricts(t *testing.T) {
	for value, want := range map[string]string{`[]`: "[]", `["eu"]`: "[]", `["region/eu", 1]`: "[eu]", `"region/eu"`: "[eu]", `{}`: "[]"} {
		got, findings := storedSettings("", `"boundary": `+value)
		if !HasError(findings) || fmt.Sprint(got.Localities.Boundaries.All.Regions) != want {
			t.Errorf("%s: got %+v with %v, want an error and the regions %s", value, got.Localities.Boundaries.All, findings, want)
		}
	}
}

func TestListMapField(t *testing.T) {
	n, _ := fromJSON([]byte(`{"a.example": ["x", "y"], "*": [], "b": null}`))
	got, err := fieldValue(&settings.Setting{Type: settings.ListMap}, n)
	if want := (map[string][]string{"a.example": {"x", "y"}, "*": nil, "b": nil}); err != nil || !reflect.DeepEqual(got.Map, want) {
		t.Errorf("got %v, %v, want %v", got.Map, err, want)
	}
}

// The table cannot import these constants.
func TestSettingsMatchConstants(t *testing.T) {
	for _, pair := range [][2]any{
		{settings.GatewayMaxHeaders.Max, resilience.HeaderFields}, {settings.GatewayMaxHeaders.Default, resilience.StrangerHeaderFields},
		{settings.GatewayMaxHeadersKB.Max, resilience.HeaderKB}, {settings.GatewayMaxHeadersKB.Default, resilience.StrangerHeaderKB},
		{settings.FailureDetection.Values, []any{resilience.Patient, resilience.Fast}},
		{settings.UnreachableExporters.Values, []any{rule.UnreachableServe, rule.UnreachableDemote, rule.UnreachableWithdraw}},
		{settings.Proxy.Values, []any{mesh.Sidecar, mesh.Ingress, mesh.EastWest, istioProxy}},
	} {
		if fmt.Sprint(pair[0]) != fmt.Sprint(pair[1]) {
			t.Errorf("the table has %v, the code %v", pair[0], pair[1])
		}
	}
}

func TestOnlyExactFalseAcceptsEdgeProxies(t *testing.T) {
	for _, text := range []string{"false", "False", " false", "", "no", "true"} {
		value, _ := decodeOne(t, fmt.Sprintf(`{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport,
  metadata: {name: web, annotations: {isthmus.dev/require-sidecar: %q}}}`, text))
		if e := value.(*mesh.Export); e.AcceptEdge != (text == "false") || e.RequireSidecar == e.AcceptEdge {
			t.Errorf("%q: got %+v", text, e)
		}
	}
}
