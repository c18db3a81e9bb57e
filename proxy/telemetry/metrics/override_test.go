package metrics

import (
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// TestOverrides: what is off is nowhere, and series that differ in nothing but a label that was taken out are one.
func TestOverrides(t *testing.T) {
	moved := func(r traffic.Reporter, code uint16, n uint64) Moved {
		m := Moved{Series: traffic.Series{Reporter: r, Protocol: mesh.HTTP, Code: code, Destination: traffic.Party{Workload: "reviews-v1", Version: "v1"}}}
		m.Requests, m.Buckets[1], m.Attempts = n, n, n
		return m
	}
	all := []Moved{moved(traffic.Source, 200, 3), moved(traffic.Source, 503, 4), moved(traffic.Destination, 200, 5)}
	overrides := Overrides{
		traffic.Source:      {traffic.MetricRequests: {Without: []string{"destination_version", "response_code"}}, traffic.MetricDuration: {Without: []string{"response_code"}}, traffic.MetricAttempts: {Off: true}},
		traffic.Destination: {traffic.MetricRequests: {Off: true}},
	}
	totals := NewTotals()
	totals.Add(time.Time{}, all)
	for range 2 { // a page takes nothing away from the totals
		got := map[string][]float64{}
		for _, f := range overrides.Page(totals.Families()) {
			for _, m := range f.Metric {
				got[f.GetName()] = append(got[f.GetName()], m.GetCounter().GetValue()+float64(m.GetHistogram().GetSampleCount()))
				for _, l := range m.Label {
					if l.GetName() == "response_code" && reporterOf(m) == traffic.Source {
						t.Errorf("%s has a response_code", f.GetName())
					}
				}
			}
		}
		if r, d, a := got[traffic.MetricRequests], got[traffic.MetricDuration], got[traffic.MetricAttempts]; len(r) != 1 || r[0] != 7 || len(d) != 2 || d[0]+d[1] != 12 || len(a) != 1 || a[0] != 5 {
			t.Errorf("%v", got)
		}
	}
	told := overrides.Told(all)
	if len(told) != 3 || told[0].Requests != 3 || told[0].Code != 200 || told[0].Destination != (traffic.Party{Workload: "reviews-v1"}) || told[0].Attempts != 0 || told[2].Requests != 0 || told[2].Attempts != 5 {
		t.Errorf("%+v", told)
	}
	if all[0].Attempts != 3 || len((Overrides{}).Told(all)) != 3 {
		t.Error("what moved was changed")
	}
}
