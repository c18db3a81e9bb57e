package admin

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// TestQuery: values stand at their steps, and where nothing was counted there is none.
func TestQuery(t *testing.T) {
	now := time.Now()
	store := telemetry.New(func() mesh.ClusterName { return "east" })
	for i := range 30 { // five minutes, which began ten minutes ago
		store.Add(now.Add(-10*time.Minute+time.Duration(i)*10*time.Second), "east", traffic.Series{Reporter: traffic.Source, Protocol: mesh.HTTP, Service: "reviews.shop.svc.cluster.local", Code: 200}, traffic.Counts{Requests: 20, Buckets: [len(traffic.Bounds) + 1]uint64{20}})
	}
	s := &meshServer{config: Config{Telemetry: Telemetry{Queries: telemetry.NewQueries(store, slog.New(slog.DiscardHandler))}}, asking: make(chan struct{}, 1)}
	r, err := s.Query(t.Context(), &adminpb.QueryRequest{Expression: "sum(rate(istio_requests_total[1m]))", SpanMs: 20 * 60_000, StepMs: 60_000})
	if err != nil || len(r.GetSeries()) != 1 || len(r.GetSeries()[0].GetValues()) != 21 {
		t.Fatalf("got %v, %v", r, err)
	}
	values := r.GetSeries()[0].GetValues()
	if !math.IsNaN(values[2]) || values[20] != 0 || values[13] < 1.5 || values[13] > 2.5 {
		t.Errorf("got %v: want about 2 in the middle, 0 after, and nothing before", values)
	}
	var first map[int64]float64
	for _, ago := range []time.Duration{17 * time.Second, 4321 * time.Millisecond, 0} {
		end := now.Add(-ago).UnixMilli()
		r, err := s.Query(t.Context(), &adminpb.QueryRequest{Expression: "sum(rate(istio_requests_total[1m]))", SpanMs: 3600_000, EndUnixMs: end})
		if err != nil || r.GetEndUnixMs() != end {
			t.Fatalf("%v ago: got %v, %v", ago, r, err)
		}
		burst := map[int64]float64{}
		for i, v := range r.GetSeries()[0].GetValues() {
			if v > 0 {
				burst[r.GetStartUnixMs()+int64(i)*r.GetStepMs()] = v
			}
		}
		if first == nil {
			first = burst
		}
		if len(burst) == 0 || !maps.Equal(burst, first) {
			t.Errorf("a finished burst has the values %v, and earlier had %v", burst, first)
		}
	}
	current, err := s.Query(t.Context(), &adminpb.QueryRequest{Expression: "time()", SpanMs: 3600_000, StepMs: 3600_000, EndUnixMs: 9_000_000})
	if err != nil || !slices.Equal(current.GetSeries()[0].GetValues(), []float64{7200, 9000}) {
		t.Errorf("got %v, %v, want one value at a full hour and one at the end", current, err)
	}
	for _, test := range []struct {
		request *adminpb.QueryRequest
		want    codes.Code
		says    string
	}{
		{&adminpb.QueryRequest{}, codes.InvalidArgument, "query is empty"},
		{&adminpb.QueryRequest{Expression: "sum(rate(x[1m])"}, codes.InvalidArgument, "1:16: parse error"},
		{&adminpb.QueryRequest{Expression: "x[1m]"}, codes.InvalidArgument, "range vector"},
		{&adminpb.QueryRequest{Expression: `"text"`}, codes.InvalidArgument, "returns a string"},
		{&adminpb.QueryRequest{Expression: strings.Repeat("x", longestExpression+1)}, codes.InvalidArgument, "32 KiB"},
		{&adminpb.QueryRequest{Expression: "x", SpanMs: 1 << 62, StepMs: 1}, codes.InvalidArgument, "ten years"},
		{&adminpb.QueryRequest{Expression: "x", SpanMs: 3600_000, StepMs: 1}, codes.InvalidArgument, "11,000"},
		{&adminpb.QueryRequest{Expression: "x", SpanMs: -1}, codes.InvalidArgument, "negative"},
	} {
		_, err := s.Query(t.Context(), test.request)
		if status.Code(err) != test.want || !strings.Contains(fmt.Sprint(err, hint.Of(err)), test.says) {
			t.Errorf("%.80v: %v, want %v with %q", test.request, err, test.want, test.says)
		}
	}
	s.asking <- struct{}{} // somebody else's question
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Query(ctx, &adminpb.QueryRequest{Expression: "1"}); status.Code(err) != codes.Canceled {
		t.Errorf("two questions are answered at once: %v", err)
	}
}
