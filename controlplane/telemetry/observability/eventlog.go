package observability

import (
	"context"
	"log/slog"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/controlplane/telemetry/event"
)

// The limit applies to each reason, so that a flood of one kind of event cannot hide an eviction.
const logBurst, logInterval = 100, time.Second

// LogEvents writes a line for each event until ctx ends, so that a log collector keeps what the ring loses at a restart.
// The next line with the same reason counts those that the rate limit omitted.
func LogEvents(ctx context.Context, events *event.Ring, log *slog.Logger) error {
	limits, omitted := map[event.Reason]*rate.Limiter{}, map[event.Reason]int{}
	var last uint64
	for range events.Watch(ctx) {
		for _, e := range events.After(last) {
			last = e.ID
			if limits[e.Reason] == nil {
				limits[e.Reason] = rate.NewLimiter(rate.Every(logInterval), logBurst)
			}
			if !limits[e.Reason].Allow() {
				omitted[e.Reason]++
				continue
			}
			fields := []any{"type", e.Type, "reason", e.Reason, "object", e.About(), "cluster", e.Cluster, "message", e.Message, "count", e.Count}
			if n := omitted[e.Reason]; n > 0 {
				fields = append(fields, "omitted", n)
			}
			delete(omitted, e.Reason)
			log.Info("event", fields...)
		}
	}
	return nil
}
