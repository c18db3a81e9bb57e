package agent

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workload"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/line"
	"isthmus.dev/isthmus/proxy/metrics"
	"isthmus.dev/isthmus/xds"
)

// telling does what the control plane says of how calls are counted, logged and traced (workload.Telemetry). Listeners have no part in
// it: keys of Envoy's runtime wake what is in them, and the rest is done here. So it can be changed while connections go on.
type telling struct {
	agent   *Agent
	logs    atomic.Pointer[[]*sideLog]
	changed bell.Bell // rung when logs are others
	// written and lost are lines of all logs, those that are closed among them.
	written, lost atomic.Uint64

	version string // of what is in use; owned by the hub's goroutine
}

// sideLog is an access log of the calls at one or both sides.
type sideLog struct {
	*line.Log
	said  string // what it was made of
	sides [2]bool
}

// keys by which Envoy's runtime is told.
const (
	logKeys     = "access logs"
	samplingKey = "tracing.random_sampling"
)

// take does what a configuration says from now on.
func (t *telling) take(state xds.State) {
	version := state.Version(xds.TelemetryType)
	if version == t.version {
		return
	}
	t.version = version
	said := &workload.Telemetry{}
	for r := range state.All(xds.TelemetryType) {
		if err := r.Body.UnmarshalTo(said); err != nil {
			t.agent.cfg.Log.Warn("cannot read the telemetry configuration, keeping the previous one", "err", err)
			return
		}
	}
	sides := [2]*workload.TelemetrySide{traffic.Source: said.GetCaller(), traffic.Destination: said.GetServer()}
	t.agent.collector.Override(overridesOf(sides))
	t.agent.signals.Change(spansOf(sides))
	logs, keys := t.logsOf(sides)
	if said.Sampling != nil {
		keys[samplingKey] = said.GetSampling()
	}
	t.logs.Store(&logs)
	t.changed.Ring()
	t.agent.runtime.set(logKeys, keys)
}

func overridesOf(sides [2]*workload.TelemetrySide) (out metrics.Overrides) {
	for i, side := range sides {
		for _, m := range side.GetMetrics() {
			if out[i] == nil {
				out[i] = map[string]metrics.Override{}
			}
			out[i][m.GetMetric()] = metrics.Override{Off: m.GetOff(), Without: m.GetWithout()}
		}
	}
	return out
}

// logsOf are the logs to write, and the keys by which Envoy tells what they need, and little more. The same log at both sides is one.
func (t *telling) logsOf(sides [2]*workload.TelemetrySide) (logs []*sideLog, keys switches) {
	keys = switches{}
	for i, side := range sides {
		wake := traffic.WakeAt[i]
		for _, said := range side.GetLogs() {
			text, err := proto.MarshalOptions{Deterministic: true}.Marshal(said)
			at := slices.IndexFunc(logs, func(l *sideLog) bool { return l.said == string(text) })
			if at < 0 && err == nil {
				var l *line.Log
				if l, err = line.New(said); err == nil {
					at, logs = len(logs), append(logs, &sideLog{Log: l, said: string(text)})
				}
			}
			if err != nil {
				t.agent.cfg.Log.Warn("ignoring an invalid access log configuration", "file", said.GetFile(), "err", err)
				continue
			}
			logs[at].sides[i] = true
			status, ms := said.GetOnly().GetStatus(), said.GetOnly().GetMilliseconds()
			if status == 0 && ms == 0 {
				keys[wake.Share] = traffic.WholeShare
			}
			for key, least := range map[string]uint32{wake.Status: status, wake.Milliseconds: ms} {
				if least > 0 {
					keys[key] = min(least, cmp.Or(keys[key], least))
				}
			}
		}
	}
	return logs, keys
}

// run writes the logs until ctx ends. What a log had before it was changed, is written yet.
func (t *telling) run(ctx context.Context) error {
	open := map[string]*logWriter{}
	defer func() {
		for _, w := range open {
			w.close()
		}
	}()
	for range t.changed.Watch(ctx) {
		logs := t.logs.Load()
		if logs == nil {
			continue
		}
		next := map[string]*logWriter{}
		for _, l := range *logs {
			name := l.said
			if w := open[name]; w != nil && w.sides == l.sides {
				next[name] = w
				delete(open, name)
				continue
			}
			next[name] = t.open(l)
		}
		for _, w := range open {
			w.close()
		}
		open = next
	}
	return ctx.Err()
}

// families is what there is to say of the logs.
func (t *telling) families() []*dto.MetricFamily {
	return []*dto.MetricFamily{
		metrics.Counter("isthmus_agent_access_log_lines_total", "Access log lines written.", float64(t.written.Load())),
		metrics.Counter("isthmus_agent_access_log_lost_total", "Access log lines dropped because the disk was full or the reader was too slow.", float64(t.lost.Load())),
	}
}
