package telemetry

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	collectorpb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"

	"isthmus.dev/isthmus/mesh/traffic"
)

// opened is what Envoy sends of one connection, under some name.
func opened(name string) *collectorpb.ExportMetricsServiceRequest {
	service := &commonpb.KeyValue{Key: traffic.TagService, Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: "tcp/ledger.shop.svc.cluster.local"}}}
	return &collectorpb.ExportMetricsServiceRequest{ResourceMetrics: []*metricspb.ResourceMetrics{{ScopeMetrics: []*metricspb.ScopeMetrics{{Metrics: []*metricspb.Metric{{
		Name: name, Data: &metricspb.Metric_Sum{Sum: &metricspb.Sum{
			AggregationTemporality: metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA,
			DataPoints:             []*metricspb.NumberDataPoint{{Attributes: []*commonpb.KeyValue{service}, Value: &metricspb.NumberDataPoint_AsInt{AsInt: 1}}},
		}},
	}}}}}}}
}

func value(c *Collector, name string) float64 {
	for _, f := range c.Families() {
		if f.GetName() == name && len(f.Metric) == 1 {
			return f.Metric[0].GetCounter().GetValue() + f.Metric[0].GetGauge().GetValue()
		}
	}
	return -1
}

func TestExport(t *testing.T) {
	c := NewCollector(func() traffic.Party { return traffic.Party{} }, slog.New(slog.DiscardHandler))
	for name, refused := range map[string]int64{"traffic.source.opened": 0, "server.uptime": 1} {
		answer, err := c.Export(t.Context(), opened(name))
		if got := answer.GetPartialSuccess().GetRejectedDataPoints(); err != nil || got != refused {
			t.Errorf("%s: %d refused, %v, want %d", name, got, err, refused)
		}
	}
	for name, want := range map[string]float64{traffic.MetricOpened: 1, "isthmus_agent_refused_total": 1, "isthmus_agent_series": 1} {
		if got := value(c, name); got != want {
			t.Errorf("%s is %g, want %g", name, got, want)
		}
	}
}

// TestSettle: an end waits for the last report, and not for a control plane that is away.
func TestSettle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCollector(func() traffic.Party { return traffic.Party{} }, slog.New(slog.DiscardHandler))
		took := func() time.Duration {
			begin := time.Now()
			c.Settle(t.Context())
			return time.Since(begin)
		}
		if got := took(); got != exportLate {
			t.Errorf("with nothing to tell: %v, want %v", got, exportLate)
		}
		if _, err := c.Export(t.Context(), opened("traffic.source.opened")); err != nil {
			t.Fatal(err)
		}
		if got := took(); got != exportLate+reportLate {
			t.Errorf("without a control plane: %v, want %v", got, exportLate+reportLate)
		}
		go func() {
			time.Sleep(exportLate + time.Millisecond)
			c.acknowledged(c.next().Number)
		}()
		if got := took(); got != exportLate+time.Millisecond {
			t.Errorf("with a control plane that takes a millisecond: %v", got)
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		c.Settle(ended) // returns
	})
}
