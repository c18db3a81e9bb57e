//go:build integration

package telemetry

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/promtest"
)

// The window is the minutes 20 to 40. Each series has a sample every 10 minutes, or none where it has _.
const increaseCases = `tests:
- interval: 10m
  input_series:
  - {series: 'up{job="scraped",instance="a"}', values: 1 1 1 1 1}
  - {series: 'up{job="scraped",instance="failed"}', values: 1 0 0 1 1}
  - {series: 'c{job="scraped",instance="a",is="steady"}', values: 9000 9100 9200 9300 9400}
  - {series: 'c{job="scraped",instance="a",is="new"}', values: _ _ _ 5000 5100}
  - {series: 'c{job="scraped",instance="b",is="new pod"}', values: _ _ _ 5000 5200}
  - {series: 'c{job="scraped",instance="failed",is="gap"}', values: 9000 _ _ 9300 9400}
  - {series: 'c{job="late",is="beyond the retention"}', values: _ _ _ 9300 9400}
  - {series: 'c{job="late",is="rare"}', values: _ _ _ 1 1}
  promql_expr_test:
  - eval_time: 40m
    expr: 'sum by (is) (%s)'
    exp_samples:
    - {labels: '{is="steady"}', value: 200}
    - {labels: '{is="new"}', value: 5100}
    - {labels: '{is="new pod"}', value: 5200}
    - {labels: '{is="gap"}', value: 100}
    - {labels: '{is="beyond the retention"}', value: 100}
    - {labels: '{is="rare"}', value: 1}
`

func TestIncreaseCountsFirstValueOnlyOfNewSeries(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "cases.yml")
	if err := os.WriteFile(file, fmt.Appendf(nil, increaseCases, increaseOf("c", 20*time.Minute, 20*time.Minute)), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), promtest.Tool(t, "promtool"), "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
