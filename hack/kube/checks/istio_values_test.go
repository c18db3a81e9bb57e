//go:build named

package checks

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// valuePlan is what isthmus migrate makes of Istio's values.
type valuePlan struct {
	HelmValues, MeshSettings map[string]any
	HarmlessValues           []string
	Warnings, Blockers       []struct{ Path, Message string }
}

// TestRealIstioValues changes each value of the charts istiod and base in turn. The plan must carry it over, name it, or list it as
// harmless. A release of the chart gateway moves in place with its values, as TestRealIstioMove shows.
func TestRealIstioValues(t *testing.T) {
	helm := helmProgram(t)
	// A cluster has istiod's values in ConfigMaps. Only an IstioOperator shows those of base.
	inOperator := func(values []byte) (string, error) {
		return `{"apiVersion": "install.istio.io/v1alpha1", "kind": "IstioOperator", "spec": {"values": ` + string(values) + "}}", nil
	}
	rendered := func(values []byte) (string, error) {
		command := exec.Command(helm, "template", "istiod", istioFile(t, "charts/istiod"), "-n", "istio-system", "-f", "-")
		command.Stdin = strings.NewReader(string(values))
		out, err := command.Output()
		return string(out), err
	}
	for chart, render := range map[string]func([]byte) (string, error){"istiod": rendered, "base": inOperator} {
		planOf := func(values map[string]any) valuePlan {
			text, _ := json.Marshal(values) // decoded JSON always encodes
			files, err := render(text)
			if err != nil { // the changed value is not one that the chart's templates accept
				files, _ = inOperator(text)
			}
			return planOfFiles(t, files)
		}
		usual, verdicts := planOf(map[string]any{}), map[string]int{}
		if found := fmt.Sprint(usual.Warnings, usual.Blockers); strings.Contains(found, "not carried over") {
			t.Errorf("the defaults of %s have findings: %s", chart, found)
		}
		eachChange(chartDefaults(t, chart), "", func(path string, values map[string]any) {
			verdict := planOf(values).verdict(path, usual)
			verdicts[verdict]++
			if verdict == "" {
				t.Errorf("chart %s: the plan ignores a change of %s", chart, path)
			}
		})
		t.Logf("figure: values of %s: %v", chart, verdicts)
		if len(verdicts) == 0 {
			t.Errorf("chart %s has no values", chart)
		}
	}
}

func chartDefaults(t *testing.T, chart string) map[string]any {
	text, err := os.ReadFile(istioFile(t, "charts/"+chart+"/values.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var file map[string]map[string]any
	if err := yaml.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	return file["_internal_defaults_do_not_set"]
}

// eachChange calls try with the values that change one default.
func eachChange(defaults map[string]any, prefix string, try func(path string, values map[string]any)) {
	for _, name := range slices.Sorted(maps.Keys(defaults)) {
		var other any = "7"
		switch value := defaults[name].(type) {
		case bool:
			other = !value
		case float64:
			other = value + 1
		case []any:
			other = []any{"changed"}
		case map[string]any:
			other = map[string]any{"changed": "7"}
			if len(value) > 0 {
				eachChange(value, prefix+name+".", func(path string, values map[string]any) { try(path, map[string]any{name: values}) })
				continue
			}
		}
		try(prefix+name, map[string]any{name: other})
	}
}

func planOfFiles(t *testing.T, files string) (plan valuePlan) {
	command := exec.Command(os.Getenv("ISTHMUS"), "migrate", "-o", "json", "-")
	command.Stdin = strings.NewReader(files)
	out, failure := command.Output() // a blocked plan fails too
	if err := json.NewDecoder(strings.NewReader(string(out))).Decode(&plan); err != nil {
		t.Fatal(err, failure)
	}
	return plan
}

func (p valuePlan) verdict(path string, usual valuePlan) string {
	switch {
	case strings.Contains(fmt.Sprint(p.Warnings, p.Blockers), path):
		return "named"
	case slices.ContainsFunc(p.HarmlessValues, func(above string) bool { return strings.HasPrefix(path+".", above+".") }):
		return "harmless"
	case fmt.Sprint(p.HelmValues, p.MeshSettings) != fmt.Sprint(usual.HelmValues, usual.MeshSettings):
		return "carried over"
	}
	return ""
}
