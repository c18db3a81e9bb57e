package observability

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/mesh"
)

func TestFloodOfEventsHidesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		ring := event.NewRing(time.Now())
		add := func(reason event.Reason, name, message string) {
			ring.Add(time.Now(), event.Event{Reason: reason, Object: mesh.ObjectName{Kind: "Cluster", Name: name}, Message: message})
			synctest.Wait()
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = LogEvents(ctx, ring, slog.New(slog.NewTextHandler(&out, nil))) }()
		for i := range logBurst + 7 {
			add("Flood", fmt.Sprint(i), "")
		}
		add("Evicted", "west", "first\nsecond")
		time.Sleep(logInterval)
		add("Flood", "last", "")
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if len(lines) != logBurst+2 || !strings.Contains(lines[logBurst], `reason=Evicted object="Cluster west"`) ||
			!strings.HasSuffix(lines[logBurst+1], "omitted=7") {
			t.Errorf("%d lines, which end with %q", len(lines), lines[len(lines)-2:])
		}
	})
}
