package metrics

import (
	"fmt"
	"io"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// ContentType is that of the pages that Write makes: https://prometheus.io/docs/instrumenting/exposition_formats/.
var ContentType = string(expfmt.NewFormat(expfmt.TypeTextPlain))

// families are the metrics of Istio, and ours beside them. A series is in those that have counted something under it.
var families = []struct {
	name, help string
	count      func(*traffic.Counts) uint64 // nil: the histogram
}{
	{traffic.MetricRequests, "HTTP and gRPC requests.", func(c *traffic.Counts) uint64 { return c.Requests }},
	{traffic.MetricDuration, "Duration of HTTP and gRPC requests, in milliseconds.", nil},
	{traffic.MetricAttempts, "Request attempts at the client: one per request, plus one per retry.", func(c *traffic.Counts) uint64 { return c.Attempts }},
	{traffic.MetricOpened, "TCP connections opened.", func(c *traffic.Counts) uint64 { return c.Opened }},
	{traffic.MetricClosed, "TCP connections closed.", func(c *traffic.Counts) uint64 { return c.Closed }},
	{traffic.MetricSent, "Bytes sent to clients over TCP connections, counted at least every 30 s.", func(c *traffic.Counts) uint64 { return c.Sent }},
	{traffic.MetricReceived, "Bytes received from clients over TCP connections, counted at least every 30 s.", func(c *traffic.Counts) uint64 { return c.Received }},
	{denial.Metric, denial.Help, func(c *traffic.Counts) uint64 { return c.Denied }},
	{denial.DryRunMetric, denial.DryRunHelp, func(c *traffic.Counts) uint64 { return c.WouldDeny }},
}

// Families are the totals under Istio's names.
func (t *Totals) Families() []*dto.MetricFamily {
	out := make([]*dto.MetricFamily, len(families))
	for i, f := range families {
		out[i] = family(f.name, f.help, dto.MetricType_COUNTER)
		if f.count == nil {
			out[i].Type = dto.MetricType_HISTOGRAM.Enum()
		}
	}
	for m := range t.All() {
		labels := labelsOf(&m.Series)
		for i, f := range families {
			switch {
			case f.count == nil && m.Requests > 0:
				out[i].Metric = append(out[i].Metric, &dto.Metric{Label: labels, Histogram: histogram(&m.Counts)})
			case f.count != nil && f.count(&m.Counts) > 0:
				value := float64(f.count(&m.Counts))
				out[i].Metric = append(out[i].Metric, &dto.Metric{Label: labels, Counter: &dto.Counter{Value: &value}})
			}
		}
	}
	return out
}

func labelsOf(s *traffic.Series) []*dto.LabelPair {
	labels := s.Labels()
	out := make([]*dto.LabelPair, len(labels))
	for i := range labels {
		out[i] = &dto.LabelPair{Name: &labels[i].Name, Value: &labels[i].Value}
	}
	return out
}

func histogram(c *traffic.Counts) *dto.Histogram {
	h := &dto.Histogram{SampleCount: &c.Requests, SampleSum: &c.Milliseconds, Bucket: make([]*dto.Bucket, len(traffic.Bounds))}
	var below uint64
	for i := range traffic.Bounds {
		below += c.Buckets[i]
		up := below
		h.Bucket[i] = &dto.Bucket{UpperBound: &traffic.Bounds[i], CumulativeCount: &up}
	}
	return h
}

func family(name, help string, kind dto.MetricType) *dto.MetricFamily {
	return &dto.MetricFamily{Name: &name, Help: &help, Type: &kind}
}

// Gauge is a metric without labels.
func Gauge(name, help string, value float64) *dto.MetricFamily {
	f := family(name, help, dto.MetricType_GAUGE)
	f.Metric = []*dto.Metric{{Gauge: &dto.Gauge{Value: &value}}}
	return f
}

// Counter is a metric without labels that only grows.
func Counter(name, help string, value float64) *dto.MetricFamily {
	f := family(name, help, dto.MetricType_COUNTER)
	f.Metric = []*dto.Metric{{Counter: &dto.Counter{Value: &value}}}
	return f
}

// Write writes a page; families without a metric are left out.
func Write(w io.Writer, families []*dto.MetricFamily) error {
	for _, f := range families {
		if len(f.Metric) == 0 {
			continue
		}
		if _, err := expfmt.MetricFamilyToText(w, f); err != nil {
			return fmt.Errorf("write %s: %w", f.GetName(), err)
		}
	}
	return nil
}
