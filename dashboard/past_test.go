//go:build integration

package dashboard

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// TestAt: a page is about the time that its address says, whatever else that says.
func TestAt(t *testing.T) {
	noon := time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	for _, test := range []struct {
		text string
		want ask
		then time.Time // that the control plane is asked about
	}{
		{"services", ask{page: "services"}, time.Time{}},
		{"services?at=2026-05-04T12:00:00Z", ask{page: "services", at: noon.Unix()}, noon},
		{"explain?host=reviews&at=2026-05-04T14:00:00%2B02:00", ask{page: "explain", query: "host=reviews", at: noon.Unix()}, noon},
		{"changes?at=2026-05-04T12:00:00Z&from=5m", ask{page: "changes", query: "from=5m", at: noon.Unix()}, time.Time{}}, // it looks at two
	} {
		got, err := find(test.text)
		if err != nil || got != test.want || !got.asked().Equal(test.then) {
			t.Errorf("%s: %+v about %v, %v, want %+v about %v", test.text, got, got.asked(), err, test.want, test.then)
		}
	}
	for _, text := range []string{"services?at=10m", "services?at=0001-01-01T00:00:00Z", "services?at=2026-05-04", "services?at=<b>"} {
		if got, err := find(text); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s is taken for %+v, %v", text, got, err)
		}
	}
}
