package intake

import (
	"math"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
)

// told is a batch of every kind of count, as an agent tells it.
func told() (*metrics.Batch, *workloadpb.TrafficReport) {
	m := metrics.Moved{
		Series: traffic.Series{
			Reporter: traffic.Destination, Service: "reviews.shop.svc.clusterset.local", Protocol: mesh.GRPC, Code: 200, GRPC: "14", Flags: "UF,URX",
			Source: traffic.Party{Cluster: "west", Namespace: "shop", Workload: "web-v1", App: "web", Version: "v1", Principal: "west.mesh.example.com/ns/shop/sa/web"},
		},
		Counts: traffic.Counts{Requests: 7, Milliseconds: 1234.5, Attempts: 8, Opened: 1, Closed: 2, Sent: 1 << 40, Received: 3},
	}
	m.Buckets[3], m.Buckets[19] = 2, 5
	b := &metrics.Batch{Number: 1, Moved: []metrics.Moved{m}}
	return b, metrics.NewSpeaker([]byte("0123456789abcdef")).Report(time.Now(), b)
}

func TestHear(t *testing.T) {
	batch, report := told()
	var h hearer
	moved, err := h.hear(report)
	if err != nil || len(moved) != 1 || moved[0].series.Value() != batch.Moved[0].Series || moved[0].counts != batch.Moved[0].Counts {
		t.Errorf("heard %+v, %v, want %+v", moved, err, batch.Moved)
	}
}

func TestRefused(t *testing.T) {
	for why, change := range map[string]func(*workloadpb.TrafficReport){
		"no counting":                func(r *workloadpb.TrafficReport) { r.Counting = nil },
		"a name without end":         func(r *workloadpb.TrafficReport) { r.Counting = make([]byte, 17) },
		"no number":                  func(r *workloadpb.TrafficReport) { r.Number = 0 },
		"a series nobody has named":  func(r *workloadpb.TrafficReport) { r.Counts[0].Series = math.MaxUint32 },
		"too many series":            func(r *workloadpb.TrafficReport) { r.Series = make([]*workloadpb.TrafficSeries, maxSeries+1) },
		"too many counts":            func(r *workloadpb.TrafficReport) { r.Counts = make([]*workloadpb.TrafficCounts, maxSeries+1) },
		"buckets beyond the last":    func(r *workloadpb.TrafficReport) { r.Counts[0].First++ },
		"a bucket of another planet": func(r *workloadpb.TrafficReport) { r.Counts[0].First = math.MaxUint32 },
		"more bytes than there are":  func(r *workloadpb.TrafficReport) { r.Counts[0].Sent = math.MaxUint64 },
		"no time":                    func(r *workloadpb.TrafficReport) { r.Counts[0].Milliseconds = math.NaN() },
		"a label of a megabyte":      func(r *workloadpb.TrafficReport) { r.Series[0].Peer.App = strings.Repeat("a", 1<<20) },
		"a label with a line's end":  func(r *workloadpb.TrafficReport) { r.Series[0].Peer.Cluster = "west\n" },
		"a code beyond all":          func(r *workloadpb.TrafficReport) { r.Series[0].Code = 1<<16 + 200 },
	} {
		_, report := told()
		change(report)
		if moved, err := new(hearer).hear(report); err == nil {
			t.Errorf("%s: taken as %+v", why, moved)
		}
	}
}

func TestTaken(t *testing.T) {
	start := time.Unix(1000, 0)
	web := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "web"}
	all := taken{}
	for i, test := range []struct {
		counting string
		number   uint64
		want     bool
	}{{"a", 1, true}, {"a", 1, false}, {"a", 2, true}, {"a", 1, false}, {"b", 1, true}, {"b", 2, true}} {
		if got := all.take(start, web, test.counting, test.number); got != test.want {
			t.Errorf("step %d: report %d of %s is news: %t, want %t", i, test.number, test.counting, got, test.want)
		}
	}
	for i := range 1000 { // proxies that come and go
		all.take(start.Add(time.Duration(i)*time.Hour), mesh.ProxyID{Instance: strings.Repeat("a", i)}, "a", 1)
	}
	if len(all) > 4 {
		t.Errorf("%d proxies are remembered", len(all))
	}
}

// FuzzHear: whatever an agent says, what is taken of it has labels and counts within bounds.
func FuzzHear(f *testing.F) {
	_, report := told()
	text, err := proto.Marshal(report)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text, text)
	f.Fuzz(func(t *testing.T, first, second []byte) {
		var h hearer
		for _, text := range [][]byte{first, second} {
			var r workloadpb.TrafficReport
			if proto.Unmarshal(text, &r) != nil {
				return
			}
			moved, err := h.hear(&r)
			if err != nil {
				return
			}
			for _, m := range moved {
				s, sum := m.series.Value(), uint64(0)
				for _, n := range m.counts.Buckets {
					sum += n
				}
				if err := s.Validate(); err != nil || sum != m.counts.Requests || m.counts.Sent > maxCount {
					t.Fatalf("%+v %+v: %v", s, m.counts, err)
				}
			}
		}
	})
}
