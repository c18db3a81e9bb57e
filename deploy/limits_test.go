//go:build integration

package deploy

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/test/kit/golden"
)

const (
	rulesFile     = "alerts/isthmus.yaml"
	limitsCommand = "Generated from the list of limits: go test -tags integration ./deploy -run Limits -update"
	limitRule     = `  - alert: %s
    expr: isthmus_limit_status{limit!~"%s"} == %d
    for: %s
    labels: {severity: %s}
    annotations:
      summary: "The limit {{ $labels.limit }} %s in cluster {{ $labels.cluster }}"
      description: "Something %s. isthmus check names the object and the fix."
      runbook: docs/reference/alerts.md#%s
`
)

// compareBetween compares the part of a file between two markers.
func compareBetween(t *testing.T, path, begin, end, want string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s lacks the markers %q and %q", path, begin, end)
	}
	golden.Compare(t, path, []byte(before+begin+want+end+after))
}

func TestLimitsGenerateTheRulesAndTheTable(t *testing.T) {
	var own []string
	table := "| ID | What | Warns | Check and alert |\n|---|---|---|---|\n"
	for _, l := range limits.All {
		var alert string
		if l.Alert != "" {
			own, alert = append(own, l.ID), fmt.Sprintf(", [%s](alerts.md#%s)", l.Alert, strings.ToLower(l.Alert))
		}
		table += fmt.Sprintf("| `%s` | %s | %s | `%s`%s |\n", l.ID, l.What, threshold(l), l.CheckID(), alert)
	}
	except := strings.Join(own, "|")
	rules := fmt.Sprintf(limitRule, "IsthmusLimitNear", except, 1, "5m", "warning", "needs attention",
		"expires soon or is nearly full", "isthmuslimitnear") + "\n" +
		fmt.Sprintf(limitRule, "IsthmusLimitReached", except, 2, "2m", "critical", "is reached", "has expired or is full", "isthmuslimitreached")
	compareBetween(t, rulesFile, "  # "+limitsCommand+"\n", "  # End of generated rules\n", rules)
	compareBetween(t, "../docs/reference/limits.md", "<!-- "+limitsCommand+" -->\n", "<!-- End of generated table -->\n", table)
}

func threshold(l *limits.Limit) string {
	share := fmt.Sprintf("at %.0f%%", 100*l.WarnShare())
	switch {
	case l.Kind == limits.Stops:
		return "on failure"
	case l.Kind == limits.Expires && l.Margin < 24*time.Hour:
		return fmt.Sprintf("%.0f hours before", l.Margin.Hours())
	case l.Kind == limits.Expires:
		return fmt.Sprintf("%.0f days before", l.Margin.Hours()/24)
	case l.Spare > 0:
		return fmt.Sprintf("%s, below %d GiB free", share, l.Spare>>30)
	case l.Size >= 1<<20:
		return fmt.Sprintf("%s of %d MiB", share, l.Size>>20)
	case l.Size > 0:
		return fmt.Sprintf("%s of %d", share, l.Size)
	}
	return share
}

// Each limit raises exactly one alert, also with the released metric that its own alert reads, and none before its margin.
func TestLimitsRaiseOneAlertEach(t *testing.T) {
	released := map[*limits.Limit]string{
		limits.RootCA:           "isthmus_trust_root_expiry_timestamp_seconds",
		limits.IntermediateCA:   "isthmus_trust_intermediate_expiry_timestamp_seconds",
		limits.ProxyCertificate: "isthmus_trust_leaf_expiry_timestamp_seconds",
		limits.CorporateChain:   "isthmus_trust_corporate_renewal_timestamp_seconds",
	}
	rules, err := filepath.Abs(rulesFile)
	if err != nil {
		t.Fatal(err)
	}
	tests := fmt.Sprintf("rule_files: [%q]\ntests:\n", rules)
	for _, l := range limits.All {
		const warnsAfter = 10 * time.Minute
		tests += fmt.Sprintf("- name: %s\n  interval: 1m\n  input_series:\n", l.ID)
		tests += fmt.Sprintf("  - {series: 'isthmus_limit_status{limit=%q}', values: 0x10 1x10}\n", l.ID)
		if metric := released[l]; metric != "" {
			at := warnsAfter + l.Margin
			if l == limits.CorporateChain { // its metric is the time of the warning
				at = warnsAfter
			}
			tests += fmt.Sprintf("  - {series: %s, values: %.0fx20}\n", metric, at.Seconds())
		}
		tests += fmt.Sprintf(`  promql_expr_test:
  - {eval_time: 9m, expr: ALERTS, exp_samples: []}
  - eval_time: 20m
    expr: count by (alertname) (ALERTS{alertstate="firing"})
    exp_samples: [{labels: '{alertname=%q}', value: 1}]
`, cmp.Or(l.Alert, "IsthmusLimitNear"))
	}
	path := filepath.Join(t.TempDir(), "limits.yaml")
	if err := os.WriteFile(path, []byte(tests), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "../.tools/promtool", "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v (if it is missing: make prometheus)\n%s", err, out)
	}
}
