//go:build integration

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/test/kit/golden"
)

// The files are what is described.
func TestDashboards(t *testing.T) {
	var want []string
	for i := range Dashboards {
		got, err := Dashboards[i].JSON()
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Join("grafana", Dashboards[i].Name+".json")
		golden.Compare(t, name, got)
		want = append(want, name)
	}
	there, err := filepath.Glob("grafana/*")
	if slices.Sort(want); err != nil || !slices.Equal(there, want) {
		t.Errorf("there are %v, %v, want %v", there, err, want)
	}
}

// fill fills in what is chosen in a dashboard.
var fill = strings.NewReplacer("$__rate_interval", "1m", "$cluster", ".*", "$namespace", "shop", "$service", "reviews")

// ruleFile is one of Prometheus' rules.
type ruleFile struct {
	Groups []struct {
		Rules []struct {
			Record, Alert, Expr string
			Labels, Annotations map[string]string
		}
	}
}

// Every panel shows something of a mesh in which there are calls, with a name for each line.
func TestPanels(t *testing.T) {
	legend := regexp.MustCompile(`{{(\w+)}}`)
	m := newMetrics(t)
	for _, d := range Dashboards {
		for _, p := range d.Panels {
			for _, q := range p.Queries {
				expression := fill.Replace(q.Expression)
				answer := m.ask(t, expression)
				if len(answer) == 0 {
					t.Errorf("%s, %s: there is no data\n%s", d.Name, p.Title, expression)
				}
				for _, name := range legend.FindAllStringSubmatch(q.Legend, -1) {
					for _, sample := range answer {
						if !sample.Metric.Has(name[1]) {
							t.Errorf("%s, %s: a line has no %s: %s", d.Name, p.Title, name[1], sample.Metric)
						}
					}
				}
			}
		}
		for _, v := range append(d.Variables, Variable{Query: "label_values(" + d.Clusters + ", cluster)"}) {
			selector, label, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(v.Query, "label_values("), ")"), ", ")
			if len(m.ask(t, "count by ("+label+") ("+fill.Replace(selector)+")")) == 0 {
				t.Errorf("%s: there is nothing to choose from for %s", d.Name, v.Query)
			}
		}
	}
}

// Alerts fire when they should and not when not, and their runbooks are there.
func TestAlerts(t *testing.T) {
	var rules ruleFile
	var tests struct {
		Tests []struct {
			Expressions []struct {
				Expr    string
				Samples []any `yaml:"exp_samples"`
			} `yaml:"promql_expr_test"`
		}
	}
	decode(t, "alerts/isthmus.yaml", &rules)
	decode(t, "alerts/test.yaml", &tests)
	page, err := os.ReadFile("../docs/reference/alerts.md")
	if err != nil {
		t.Fatal(err)
	}
	m := newMetrics(t)
	recorded := map[string]bool{}
	var definitions []string
	for _, group := range rules.Groups {
		for _, rule := range group.Rules {
			if m.check(t, rule.Expr, recorded) && len(m.ask(t, strings.NewReplacer(definitions...).Replace(rule.Expr))) == 0 {
				t.Errorf("%s%s: calls that fail and get lost give nothing", rule.Record, rule.Alert)
			}
			if rule.Alert == "" {
				recorded[rule.Record] = true
				definitions = append(definitions, rule.Record, "("+rule.Expr+")")
				continue
			}
			if want := "docs/reference/alerts.md#" + strings.ToLower(rule.Alert); rule.Annotations["runbook"] != want || !strings.Contains(string(page), "\n## "+rule.Alert+"\n") {
				t.Errorf("%s: the runbook is %q, want %q, and that section", rule.Alert, rule.Annotations["runbook"], want)
			}
			fires := map[bool]bool{}
			for _, test := range tests.Tests {
				for _, e := range test.Expressions {
					if strings.Contains(e.Expr, `"`+rule.Alert+`"`) {
						fires[len(e.Samples) > 0] = true
					}
				}
			}
			if len(fires) != 2 {
				t.Errorf("%s is not tested both ways, but %v", rule.Alert, fires)
			}
		}
	}
	if out, err := exec.CommandContext(t.Context(), "../.tools/promtool", "test", "rules", "alerts/test.yaml").CombinedOutput(); err != nil {
		t.Errorf("promtool: %v (if it is missing: make prometheus)\n%s", err, out)
	}
}

// TestThresholds: an alert and isthmus check do not disagree.
func TestThresholds(t *testing.T) {
	text, err := os.ReadFile("alerts/isthmus.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for alert, limit := range map[string]float64{
		"IsthmusCallsFail": health.Tolerated, "IsthmusClocksApart": federation.ClocksApart.Seconds(), "IsthmusCatalogueStale": federation.CatalogueQuiet.Seconds(),
	} {
		_, rule, _ := strings.Cut(string(text), "alert: "+alert+"\n")
		rule, _, _ = strings.Cut(rule, "labels:")
		if want := regexp.MustCompile(`> ` + regexp.QuoteMeta(strconv.FormatFloat(limit, 'f', -1, 64)) + `\b`); !want.MatchString(rule) {
			t.Errorf("%s fires at something else than %v:\n%s", alert, limit, rule)
		}
	}
}

func decode(t *testing.T, name string, into any) {
	t.Helper()
	text, err := os.ReadFile(name)
	if err == nil {
		err = yaml.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}
