package metrics

import (
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Override is what is left out of one metric.
type Override struct {
	Off     bool
	Without []string // labels
}

// Overrides are those of the metrics at each side, by traffic.Reporter. The zero value leaves out nothing.
type Overrides [2]map[string]Override

// Page leaves them out of families. Series that have nothing left to tell them apart are one.
func (o Overrides) Page(families []*dto.MetricFamily) []*dto.MetricFamily {
	if len(o[0])+len(o[1]) == 0 {
		return families
	}
	for _, f := range families {
		if len(o[0][f.GetName()].Without)+len(o[1][f.GetName()].Without) == 0 && !o[0][f.GetName()].Off && !o[1][f.GetName()].Off {
			continue
		}
		var kept []*dto.Metric
		known := map[string]*dto.Metric{}
		for _, m := range f.Metric {
			by := o[reporterOf(m)][f.GetName()]
			if by.Off {
				continue
			}
			var key strings.Builder
			var labels []*dto.LabelPair
			for _, l := range m.Label {
				if !slices.Contains(by.Without, l.GetName()) {
					labels = append(labels, l)
					key.WriteString(l.GetName() + "\x00" + l.GetValue() + "\x00")
				}
			}
			m.Label = labels
			if same := known[key.String()]; same != nil {
				merge(same, m)
				continue
			}
			known[key.String()] = m
			kept = append(kept, m)
		}
		f.Metric = kept
	}
	return families
}

func reporterOf(m *dto.Metric) traffic.Reporter {
	if slices.ContainsFunc(m.Label, func(l *dto.LabelPair) bool {
		return l.GetName() == "reporter" && l.GetValue() == traffic.Destination.String()
	}) {
		return traffic.Destination
	}
	return traffic.Source
}

// merge adds one metric to another. Numbers may be shared with the totals, so there are new ones.
func merge(into, m *dto.Metric) {
	if into.Counter != nil {
		sum := into.Counter.GetValue() + m.Counter.GetValue()
		into.Counter = &dto.Counter{Value: &sum}
		return
	}
	a, b := into.Histogram, m.Histogram
	count, sum := a.GetSampleCount()+b.GetSampleCount(), a.GetSampleSum()+b.GetSampleSum()
	next := &dto.Histogram{SampleCount: &count, SampleSum: &sum}
	for i, bucket := range a.Bucket {
		below := bucket.GetCumulativeCount() + b.Bucket[i].GetCumulativeCount()
		next.Bucket = append(next.Bucket, &dto.Bucket{UpperBound: bucket.UpperBound, CumulativeCount: &below})
	}
	into.Histogram = next
}

// Told leaves them out of what the control plane is told: numbers that are off, and the names of whoever is at the other end. How long
// requests took goes with their number, and how calls ended says which have failed: both stay as long as the calls are counted.
func (o Overrides) Told(moved []Moved) []Moved {
	if len(o[0])+len(o[1]) == 0 {
		return moved
	}
	var out []Moved
	for _, m := range moved {
		if m.Reporter == traffic.Passing {
			out = append(out, m)
			continue
		}
		by, calls := o[m.Reporter], traffic.MetricRequests
		if m.Protocol == mesh.TCP {
			calls = traffic.MetricOpened
		}
		if m.Denied > 0 {
			calls = denial.Metric
		} else if m.WouldDeny > 0 {
			calls = denial.DryRunMetric
		}
		if by[calls].Off {
			m.Open, m.Interrupted = 0, 0
		}
		if by[denial.Metric].Off {
			m.Denied = 0
		}
		if by[denial.DryRunMetric].Off {
			m.WouldDeny = 0
		}
		if by[traffic.MetricRequests].Off {
			m.Requests, m.Milliseconds, m.Buckets = 0, 0, traffic.Counts{}.Buckets
		}
		for _, number := range []struct {
			metric string
			of     *uint64
		}{{traffic.MetricAttempts, &m.Attempts}, {traffic.MetricOpened, &m.Opened}, {traffic.MetricClosed, &m.Closed}, {traffic.MetricSent, &m.Sent}, {traffic.MetricReceived, &m.Received}} {
			if by[number.metric].Off {
				*number.of = 0
			}
		}
		peer := &m.Destination
		if m.Reporter == traffic.Destination {
			peer = &m.Source
		}
		for _, label := range by[calls].Without {
			if name, of := strings.CutPrefix(label, otherEnd(m.Reporter)); of {
				forget(peer, name)
			}
		}
		if m.Counts != (traffic.Counts{}) {
			out = append(out, m)
		}
	}
	return out
}

// otherEnd is how labels about the peer of a proxy begin.
func otherEnd(r traffic.Reporter) string {
	if r == traffic.Destination {
		return traffic.Source.String() + "_"
	}
	return traffic.Destination.String() + "_"
}

func forget(p *traffic.Party, name string) {
	switch name {
	case "workload":
		p.Workload = ""
	case "app", "canonical_service":
		p.App = ""
	case "version", "canonical_revision":
		p.Version = ""
	case "principal":
		p.Principal = ""
	}
}
