package checks

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/intake"
	"isthmus.dev/isthmus/controlplane/telemetry/otlp"
	"isthmus.dev/isthmus/mesh/health"
)

// Store is about what of the counts of calls there is not, or not as it was counted. lost is what proxies had no room for.
func Store(gaps telemetry.Gaps, lost uint64) health.Check {
	check := health.Check{ID: "telemetry-store", Status: health.OK, Message: "request metrics are retained for an hour"}
	var wrong []string
	say := func(when bool, hint, format string, values ...any) {
		if when {
			wrong = append(wrong, fmt.Sprintf(format, values...))
			check.Hint = cmp.Or(check.Hint, hint)
		}
	}
	say(lost > 0, "the proxies' metrics buffers filled up while the control plane was down or slow; new metrics are accurate", "proxies have dropped %d metric samples since the control plane started", lost)
	say(gaps.Refused > 0, "the metrics show less traffic than there was; check the control plane's log", "%d metrics reports were rejected", gaps.Refused)
	say(gaps.Unnamed > 0, "totals are correct; 'isthmus stat cluster' shows which cluster has too many clients", "%d metrics reports were stored without workload and service labels, because a cluster has too many series", gaps.Unnamed)
	say(gaps.Kept > 0, "for longer retention, scrape /federate with Prometheus (docs/reference/metrics.md)", "the metrics store holds only the last %s instead of an hour", gaps.Kept.Round(time.Minute))
	if len(wrong) > 0 {
		check.Status, check.Message = health.Warn, strings.Join(wrong, "; ")
	}
	return check
}

// logsLate is for how long check speaks of calls that access logs have not: that is over when whoever reads has made room.
const logsLate = 5 * time.Minute

// Logs is about what access logs have not.
func Logs(missing intake.Unwritten, now time.Time) health.Check {
	check := health.Check{ID: "access-logs", Status: health.OK, Message: "no access log entries were dropped"}
	if missing.Calls > 0 {
		check.Message = fmt.Sprintf("access logs are being written again; %d entries were dropped since the control plane started", missing.Calls)
	}
	if ago := now.Sub(missing.At); missing.Calls > 0 && ago < logsLate {
		check.Status, check.Message = health.Warn, fmt.Sprintf("%d access log entries were dropped, most recently %s ago by %s: %s", missing.Calls, ago.Round(time.Second), missing.Workload, missing.Why)
		check.Hint = "free some disk space for the access log, or set another log file in MeshSettings; traffic is not affected"
	}
	return check
}

// Collector is the part of `isthmus check` about where traces and logs are sent on to.
func Collector(s *otlp.Sender) []health.Check {
	if s == nil {
		return nil
	}
	now := s.Status()
	check := health.Check{ID: "collector", Status: health.OK, Message: fmt.Sprintf("exporting traces and logs to %s: %d sent", now.Endpoint, now.Sent)}
	if now.Lost > 0 {
		check.Message += fmt.Sprintf(", %d dropped", now.Lost)
	}
	if now.Err != nil {
		check.Status, check.Message = health.Warn, fmt.Sprintf("%s did not accept some traces and logs, %d dropped: %v", now.Endpoint, now.Lost, now.Err)
		check.Hint = "check the collector, its certificate and --otlp-endpoint; traffic is not affected, and 'isthmus trace list' still shows the traces"
	}
	return []health.Check{check}
}
