// Package compare runs the same faults and bursts on several builds, and prints the results side by side: `make compare`.
// The load and the applications always come from this checkout. No figure fails the run.
//
// The rows are baseline, pods, killed, paused, frozen, link, undeclared, tcp, restarted, burst and limited. Each is a group of faults
// or bursts, which rows_test.go lists and test/kit/testbed describes. A limited row gives the client's and the servers' sidecars 0.1
// CPU each. The limited, undeclared and tcp rows send 40 requests/s.
//
// The result has a line for each row and build. It covers the time from the event until 1 s after its end.
//
//   - FAILED, P90, P99: the scheduled requests, which in a burst are those of other users. Latency counts from when a request was
//     due.
//   - CUT: how many of four long-lived sessions broke. The restarted and limited rows have none.
//   - CPU MS: the CPU time of all sidecars and east-west gateways. A restarted gateway may drain for 30 s, so divide that row's time
//     by REQUESTS.
//   - BURST: the burst's connections: failures, and milliseconds until the first response.
package compare

import (
	"bytes"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/proxy/envoy/locate"
	"isthmus.dev/isthmus/test/kit/testbed"
)

var (
	oldCommits = flag.String("old", "", "the commits to measure before this checkout's build, separated by spaces")
	rowPattern = flag.String("rows", "", "run only the rows that match this regular expression")
)

const root = "../../.."

func TestMain(m *testing.M) {
	testbed.Main()
	os.Exit(m.Run())
}

// build is a directory of binaries.
type build struct{ name, bin string }

func BenchmarkCompare(b *testing.B) {
	selected, err := regexp.Compile(*rowPattern)
	if err != nil {
		b.Fatalf("ROWS: %v", err)
	}
	if os.Getenv(locate.EnvoyEnv) == "" {
		b.Setenv(locate.EnvoyEnv, filepath.Join(root, ".tools/envoy"))
	}
	var builds []build
	for name := range strings.FieldsSeq(*oldCommits) {
		// Builds are cached by this name, so it must not be one that moves, like a branch.
		commit := run(b, "git", "rev-parse", "--verify", "--short=8", name+"^{commit}")
		builds = append(builds, build{name, run(b, filepath.Join(root, "hack/compat/build.sh"), commit)})
	}
	var results table
	for _, one := range append(builds, build{"current", filepath.Join(root, "bin")}) {
		b.Run(one.name, func(b *testing.B) { one.measure(b, selected, &results) })
	}
	if len(results) == 0 && !b.Failed() {
		b.Fatalf("no row matches ROWS=%s; rows_test.go lists the rows", selected)
	}
	if err := results.write(os.Stdout); err != nil {
		b.Fatal(err)
	}
}

// measure plays the selected rows in a demo of the build.
func (one build) measure(b *testing.B, selected *regexp.Regexp, results *table) {
	isthmus, dir := filepath.Join(one.bin, "isthmus"), filepath.Join(b.TempDir(), "demo")
	b.Cleanup(func() { run(b, isthmus, "demo", "down", "--dir", dir) })
	run(b, isthmus, "demo", "up", "--detach", "--dir", dir, "--clusters", "3", "--no-app")
	bed := testbed.New(b, dir)
	cli := func(cluster, stdin string, args ...string) {
		cmd := exec.Command(isthmus, append([]string{"--dir", dir, "--cluster", cluster}, args...)...)
		cmd.Stdin = strings.NewReader(stdin)
		if out, err := cmd.CombinedOutput(); err != nil {
			b.Fatalf("%s: %v\n%s", cmd, err, out)
		}
	}
	for _, r := range rows(b, testbed.NewMesh(b, dir, rate), cli) {
		if !selected.MatchString(r.Name) {
			continue
		}
		result := result{row: r.Name, build: one.name}
		if r.prepare != nil {
			r.Scenario = r.prepare()
			r.Rate = limitedRate // each request can take a handshake
		}
		result.finished = b.Run(result.row, func(b *testing.B) {
			r.play(b, bed, &result)
			b.ReportMetric(b.Elapsed().Round(time.Second).Seconds(), "s")
			b.ReportMetric(0, "ns/op")
		})
		*results = append(*results, result)
	}
}

// run returns the output of a command that must succeed.
func run(b *testing.B, program string, args ...string) string {
	b.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		b.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}
