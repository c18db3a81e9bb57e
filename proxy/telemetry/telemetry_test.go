package telemetry

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/config/expression"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/accesslog"
)

// teller is an agent as far as it tells of calls.
func teller(t *testing.T) *Pipeline {
	t.Helper()
	return New(Config{Party: func() traffic.Party { return traffic.Party{} }, Runtime: &envoy.Runtime{}, Log: slog.New(slog.DiscardHandler)})
}

// told gives the agent a configuration; nil: one that says nothing of calls.
func (t *Pipeline) told(test *testing.T, said *workloadpb.Telemetry) {
	test.Helper()
	state := xds.State{}
	if said != nil {
		r, err := xds.New("telemetry", said)
		if err != nil {
			test.Fatal(err)
		}
		state = state.Apply(xds.TelemetryType, []xds.Resource{r}, nil)
	}
	t.Apply(state)
}

// TestKeys: Envoy tells of the calls that logs need, and little more; without a log it sleeps.
func TestKeys(t *testing.T) {
	file := func(status, ms uint32) *workloadpb.AccessLog {
		l := &workloadpb.AccessLog{File: "/x"}
		if status+ms > 0 {
			l.Only = &workloadpb.CallCondition{Status: status, Milliseconds: ms, Program: always(t)}
		}
		return l
	}
	side := func(logs ...*workloadpb.AccessLog) *workloadpb.TelemetrySide {
		return &workloadpb.TelemetrySide{Logs: logs}
	}
	disable := func(names ...string) *workloadpb.TelemetrySide {
		out := &workloadpb.TelemetrySide{}
		for _, name := range names {
			out.Metrics = append(out.Metrics, &workloadpb.MetricOverride{Metric: name, Off: true})
		}
		return out
	}
	half := uint32(5000)
	for _, c := range []struct {
		why  string
		said *workloadpb.Telemetry
		want envoy.Switches
		logs int
	}{
		{"all calls of both sides, into one log", &workloadpb.Telemetry{Caller: side(file(0, 0)), Server: side(file(0, 0))}, envoy.Switches{"calls.source.share": 10000, "calls.server.share": 10000}, 1},
		{"errors", &workloadpb.Telemetry{Server: side(file(400, 0))}, envoy.Switches{"calls.server.status": 400}, 1},
		{"errors, and what takes long", &workloadpb.Telemetry{Server: side(file(500, 0), file(503, 1000))}, envoy.Switches{"calls.server.status": 500, "calls.server.ms": 1000}, 2},
		{"one that this version cannot read", &workloadpb.Telemetry{Server: side(&workloadpb.AccessLog{File: "/x", Text: "%LATER%"})}, envoy.Switches{}, 0},
		{"traces alone", &workloadpb.Telemetry{Sampling: &half}, envoy.Switches{"tracing.random_sampling": 5000}, 0},
		{"no metrics", &workloadpb.Telemetry{Caller: disable(traffic.Metrics()...), Server: disable(traffic.Metrics()...)}, envoy.Switches{"source.requests": 0, "source.attempts": 0, "destination.requests": 0}, 0},
		{"count and duration share a histogram", &workloadpb.Telemetry{Caller: disable(traffic.MetricRequests), Server: disable(traffic.MetricDuration)}, envoy.Switches{}, 0},
		{"no attempts", &workloadpb.Telemetry{Caller: disable(traffic.MetricAttempts)}, envoy.Switches{"source.attempts": 0}, 0},
		{"nothing", nil, envoy.Switches{}, 0},
	} {
		tell := teller(t)
		tell.told(t, &workloadpb.Telemetry{Caller: side(file(0, 0))}) // what was before is gone
		tell.told(t, c.said)
		if got := tell.cfg.Runtime.Merged(); !maps.Equal(got, c.want) || len(*tell.logs.Load()) != c.logs {
			t.Errorf("%s: %v and %d logs, want %v and %d", c.why, got, len(*tell.logs.Load()), c.want, c.logs)
		}
	}
}

func call(path string, side traffic.Reporter) *accesslog.Entry {
	return &accesslog.Entry{Series: traffic.Series{Reporter: side, Protocol: mesh.HTTP, Code: 200}, Path: path}
}

// watched waits until a text is what it is to be.
func watched(t *testing.T, want string, get func() string) {
	t.Helper()
	var waiting bell.Bell
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	go func() {
		for ctx.Err() == nil {
			time.Sleep(5 * time.Millisecond) // a file has nobody who says that it has changed
			waiting.Ring()
		}
	}()
	for range waiting.Watch(ctx) {
		if get() == want {
			return
		}
	}
	t.Fatalf("got %q, want %q", get(), want)
}

// TestAccessLog: lines of the side that is logged are in the file, also in one that takes the place of it; a change of the logs loses none.
func TestAccessLog(t *testing.T) {
	tell, dir := teller(t), t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- tell.Run(ctx) }()
	log := func(name string) *workloadpb.AccessLog {
		return &workloadpb.AccessLog{File: filepath.Join(dir, name), Text: "%REQ(:PATH)%"}
	}
	read := func(name string) func() string {
		return func() string { text, _ := os.ReadFile(filepath.Join(dir, name)); return string(text) }
	}
	readers := func() string {
		tell.entries.mu.Lock()
		defer tell.entries.mu.Unlock()
		return strings.Repeat("|", len(tell.entries.readers))
	}
	tell.told(t, &workloadpb.Telemetry{Server: &workloadpb.TelemetrySide{Logs: []*workloadpb.AccessLog{log("a")}}})
	watched(t, "|", readers)
	tell.entries.hand(call("/1", traffic.Destination), nil)
	tell.entries.hand(call("/of-the-caller", traffic.Source), nil)
	tell.entries.hand(call("/2", traffic.Destination), nil)
	watched(t, "/1\n/2\n", read("a"))

	tell.told(t, &workloadpb.Telemetry{Caller: &workloadpb.TelemetrySide{Logs: []*workloadpb.AccessLog{log("b")}}, Server: &workloadpb.TelemetrySide{Logs: []*workloadpb.AccessLog{log("a")}}})
	watched(t, "||", readers)
	tell.entries.hand(call("/3", traffic.Source), nil)
	watched(t, "/3\n", read("b"))
	tell.entries.hand(call("/4", traffic.Destination), nil)
	cancel()
	if err := <-ended; err != context.Canceled {
		t.Error(err)
	}
	if got := read("a")(); got != "/1\n/2\n/4\n" || readers() != "" || tell.lines.written.Load() != 4 || tell.lines.lost.Load() != 0 {
		t.Errorf("at the end %q, %d written, %d lost, readers %q", got, tell.lines.written.Load(), tell.lines.lost.Load(), readers())
	}
}

// TestSlowReader: of a pipe that nobody reads lines are lost, and counted; neither calls nor the end of the agent wait for it.
func TestSlowReader(t *testing.T) {
	tell, path := teller(t), filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	logs, _ := tell.logsOf([2]*workloadpb.TelemetrySide{{Logs: []*workloadpb.AccessLog{{File: path, Text: strings.Repeat("a", 4000)}}}})
	w := tell.open(logs[0])
	const all = 3 * logRoom
	for range all {
		tell.entries.hand(call("/", traffic.Source), nil)
	}
	w.close() // the pipe is never read: if this or the calls above waited for it, the test would not end
	if lost, written := tell.lines.lost.Load(), tell.lines.written.Load(); lost < logRoom || lost+written != all {
		t.Errorf("%d lost and %d written of %d", lost, written, all)
	}
	_, _ = io.CopyN(io.Discard, reader, 1)
}

// always is a condition that holds.
func always(t *testing.T) []byte {
	t.Helper()
	c, err := expression.Compile("true")
	if err != nil {
		t.Fatal(err)
	}
	return c.Program
}
