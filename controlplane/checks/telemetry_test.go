package checks

import (
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/intake"
)

func TestCheckStore(t *testing.T) {
	for _, test := range []struct {
		gaps          telemetry.Gaps
		lost          uint64
		status, says  string
		remedyMention string
	}{
		{telemetry.Gaps{}, 0, "ok", "for an hour", ""},
		{telemetry.Gaps{Kept: 40 * time.Minute}, 0, "warn", "only the last 40m0s", "Prometheus"},
		{telemetry.Gaps{Unnamed: 3}, 7, "warn", "dropped 7 metric samples since the control plane started; 3 metrics reports were stored without workload and service labels", "down or slow"},
		{telemetry.Gaps{Refused: 2}, 0, "warn", "2 metrics reports were rejected", "less traffic than there was"},
	} {
		got := Store(test.gaps, test.lost)
		if string(got.Status) != test.status || !strings.Contains(got.Message, test.says) || !strings.Contains(got.Hint, test.remedyMention) {
			t.Errorf("%+v, %d lost: %v, want %s: %s", test.gaps, test.lost, got, test.status, test.says)
		}
	}
}

// TestCheckLogs: a disk that is full is spoken of while calls are missing, and not for ever.
func TestCheckLogs(t *testing.T) {
	now := time.Now()
	missing := intake.Unwritten{Calls: 7, At: now.Add(-3 * time.Second), Workload: "shop/web-v1", Why: "write /log: no space left on device"}
	long := missing
	long.At = now.Add(-time.Hour)
	for _, test := range []struct {
		missing      intake.Unwritten
		status, says string
	}{
		{intake.Unwritten{}, "ok", "no access log entries were dropped"},
		{missing, "warn", "7 access log entries were dropped, most recently 3s ago by shop/web-v1: write /log: no space left on device"},
		{long, "ok", "written again; 7 entries were dropped"},
	} {
		if got := Logs(test.missing, now); string(got.Status) != test.status || !strings.Contains(got.Message, test.says) || (got.Hint == "") != (test.status == "ok") {
			t.Errorf("%+v: %v, want %s: %s", test.missing, got, test.status, test.says)
		}
	}
}
