package metrics

import (
	"errors"
	"fmt"
	"math"
	"slices"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"

	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds/xdsname"
)

// maxCount bounds what can have been counted in a few seconds, in bytes or calls: sums stay far from where they would wrap.
const maxCount = 1 << 48

// Read gives what Envoy has counted, self being whose Envoy it is. Data points that make no sense are left out: refused is how
// many, why tells about the first of them.
func Read(self traffic.Party, request []*metricspb.ResourceMetrics) (moved []Moved, refused int, why error) {
	take := func(name string, attributes []*commonpb.KeyValue, read func(traffic.Measure) (traffic.Counts, error)) {
		series, measure, err := traffic.Read(self, name, tagsOf(attributes))
		var counts traffic.Counts
		if err == nil {
			counts, err = read(measure)
		}
		if err != nil {
			refused++
			if why == nil {
				why = fmt.Errorf("%.80q: %w", name, err)
			}
			return
		}
		if counts != (traffic.Counts{}) {
			moved = append(moved, Moved{series, counts})
		}
	}
	for _, r := range request {
		for _, s := range r.GetScopeMetrics() {
			for _, m := range s.GetMetrics() {
				for _, p := range m.GetHistogram().GetDataPoints() {
					take(m.GetName(), p.GetAttributes(), func(measure traffic.Measure) (traffic.Counts, error) {
						return durations(measure, m.GetHistogram().GetAggregationTemporality(), p)
					})
				}
				for _, p := range m.GetSum().GetDataPoints() {
					take(m.GetName(), p.GetAttributes(), func(measure traffic.Measure) (traffic.Counts, error) {
						return sum(measure, m.GetSum().GetAggregationTemporality(), p)
					})
				}
			}
		}
	}
	return moved, refused, why
}

func tagsOf(attributes []*commonpb.KeyValue) map[string]string {
	tags := make(map[string]string, len(attributes))
	for _, a := range attributes {
		xdsname.SplitTag(tags, a.GetKey(), a.GetValue().GetStringValue())
	}
	return tags
}

// errCumulative is about what would be counted again each time.
var errCumulative = errors.New("the value is cumulative, expected a delta")

const delta = metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA

func durations(measure traffic.Measure, kind metricspb.AggregationTemporality, p *metricspb.HistogramDataPoint) (c traffic.Counts, err error) {
	switch {
	case measure != traffic.Requests:
		return c, fmt.Errorf("%.80q is not a known histogram", measure)
	case kind != delta:
		return c, errCumulative
	case !slices.Equal(p.GetExplicitBounds(), traffic.Bounds[:]) || len(p.GetBucketCounts()) != len(c.Buckets):
		return c, errors.New("unexpected histogram bucket bounds")
	case !(p.GetSum() >= 0 && p.GetSum() < math.MaxInt64):
		return c, fmt.Errorf("invalid histogram sum %g", p.GetSum())
	}
	for i, n := range p.GetBucketCounts() {
		if n > maxCount {
			return c, fmt.Errorf("implausible request count %d for one interval", n)
		}
		c.Buckets[i] = n
		c.Requests += n
	}
	if c.Requests != p.GetCount() {
		return c, fmt.Errorf("the histogram count is %d, but its buckets add up to %d", p.GetCount(), c.Requests)
	}
	c.Milliseconds = p.GetSum()
	return c, nil
}

func sum(measure traffic.Measure, kind metricspb.AggregationTemporality, p *metricspb.NumberDataPoint) (c traffic.Counts, err error) {
	n := p.GetAsInt()
	switch {
	case kind != delta:
		return c, errCumulative
	case n < 0 || n > maxCount:
		return c, fmt.Errorf("implausible count %d for one interval", n)
	}
	switch measure {
	case traffic.Attempts:
		c.Attempts = uint64(n)
	case traffic.Opened:
		c.Opened = uint64(n)
	case traffic.Closed:
		c.Closed = uint64(n)
	case traffic.Sent:
		c.Sent = uint64(n)
	case traffic.Received:
		c.Received = uint64(n)
	default:
		return c, fmt.Errorf("%.80q is not a known counter", measure)
	}
	return c, nil
}
