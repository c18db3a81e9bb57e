package compare

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"isthmus.dev/isthmus/test/kit/loadgen"
)

// result is one row on one build.
type result struct {
	row, build      string
	finished        bool
	requests, burst loadgen.Requests
	cut             int // sessions
	cpu             time.Duration
}

type table []result

// write prints the results of each row together, in the order of their measurement.
func (t table) write(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nROW\tBUILD\tREQUESTS\tFAILED GET\tFAILED POST\tCUT\tP90 MS\tP99 MS\tCPU MS\tBURST FAILED\tBURST P90\tBURST P99")
	written := map[string]bool{}
	for _, first := range t {
		label := first.row
		for _, r := range t {
			if r.row == first.row && !written[r.row] {
				fmt.Fprintf(w, "%s\t%s\t%s\n", label, r.build, r.cells())
				label = ""
			}
		}
		written[first.row] = true
	}
	return w.Flush()
}

func (r result) cells() string {
	if !r.finished {
		return "error" + strings.Repeat("\t-", 9)
	}
	failed := func(method string) int { return len(r.requests.Method(method).Failed()) }
	percentiles := func(rs loadgen.Requests) string {
		return fmt.Sprintf("%.1f\t%.1f", rs.Percentile(90).Seconds()*1000, rs.Percentile(99).Seconds()*1000)
	}
	burst := "-\t-\t-"
	if len(r.burst) > 0 {
		burst = fmt.Sprintf("%d/%d\t%s", len(r.burst.Failed()), len(r.burst), percentiles(r.burst))
	}
	return fmt.Sprintf("%d\t%d\t%d\t%d\t%s\t%d\t%s",
		len(r.requests), failed(http.MethodGet), failed(http.MethodPost), r.cut, percentiles(r.requests), r.cpu.Milliseconds(), burst)
}

func TestTableGroupsBuildsByRow(t *testing.T) {
	requests := loadgen.Requests{{Method: http.MethodGet}, {Method: http.MethodPost, Latency: 7 * time.Millisecond, Err: "503"}}
	var out strings.Builder
	err := table{
		{row: "a", build: "old", finished: true, requests: requests, cut: 4, cpu: time.Second},
		{row: "b", build: "old"},
		{row: "a", build: "new", finished: true, requests: requests[:1], burst: requests},
	}.write(&out)
	const want = "BURST P99 a old 2 0 1 4 7.0 7.0 1000 - - - new 1 0 0 0 0.0 0.0 0 1/2 7.0 7.0 b old error - - - - - - - - -"
	if got := strings.Join(strings.Fields(out.String()), " "); err != nil || !strings.HasSuffix(got, want) {
		t.Errorf("got %q (error: %v), want it to end with %q", got, err, want)
	}
}
