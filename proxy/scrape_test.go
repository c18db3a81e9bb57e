//go:build integration

package proxy

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/proxytest"
)

// checkCounted has an Envoy's message come to the agent of a proxy that serves, and messages that no Envoy sends, and looks at the
// page for Prometheus.
func checkCounted(t *testing.T, r *running) {
	environment := proxytest.Must(os.ReadFile(fmt.Sprintf("/proc/%d/environ", r.agent.envoy.PID())))(t)
	if !bytes.Contains(environment, []byte("\x00"+traffic.PeerVariable+"=reviews-v1/reviews/v1\x00")) {
		t.Errorf("envoy does not know what its workload is called: %q", environment)
	}
	conn := proxytest.Must(grpc.NewClient("unix:"+r.agent.sockets.ads, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	defer conn.Close()
	attribute := &commonpb.KeyValue{Key: "service", Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: "tcp/ledger.shop.svc.cluster.local"}}}
	message := &collectorpb.ExportMetricsServiceRequest{ResourceMetrics: []*metricspb.ResourceMetrics{{ScopeMetrics: []*metricspb.ScopeMetrics{{Metrics: []*metricspb.Metric{{
		Name: "traffic.source.opened", Data: &metricspb.Metric_Sum{Sum: &metricspb.Sum{
			AggregationTemporality: metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA,
			DataPoints:             []*metricspb.NumberDataPoint{{Attributes: []*commonpb.KeyValue{attribute}, Value: &metricspb.NumberDataPoint_AsInt{AsInt: 7}}},
		}},
	}}}}}}}
	export := func(m any, options ...grpc.CallOption) error {
		return conn.Invoke(context.Background(), "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export", m, &collectorpb.ExportMetricsServiceResponse{}, options...)
	}
	if err := export(message); err != nil {
		t.Error(err)
	}
	for why, text := range map[string][]byte{"100 MB": make([]byte, 100<<20), "half a message": {0x0a, 0xff, 0x01, 0x0a}} {
		if err := export(text, grpc.ForceCodec(verbatim{})); err == nil {
			t.Errorf("%s: taken", why)
		}
	}
	for _, path := range []string{"/metrics", "/stats/prometheus"} {
		resp := proxytest.Must(http.Get("http://" + r.agent.cfg.Metrics + path))(t)
		text := proxytest.Must(io.ReadAll(resp.Body))(t)
		resp.Body.Close()
		page := string(text)
		for _, want := range []string{`source_workload="reviews-v1"`, "\nisthmus_agent_connected 1\n", "\nenvoy_server_live{} 1\n"} {
			if !strings.Contains(page, want) {
				t.Errorf("%s: %q is missing in\n%s", path, want, page)
			}
		}
		if i := strings.Index(page, "istio_tcp_connections_opened_total{"); i < 0 || !strings.HasSuffix(strings.SplitN(page[i:], "\n", 2)[0], "} 7") {
			t.Errorf("%s: 7 connections are missing in\n%s", path, page)
		}
		problems, err := promlint.New(strings.NewReader(page)).Lint()
		if err != nil {
			t.Errorf("%s: Prometheus cannot read it: %v", path, err)
		}
		for _, p := range problems {
			if strings.HasPrefix(p.Metric, "isthmus_") {
				t.Errorf("%s: %v", path, p)
			}
		}
	}
}

// verbatim sends bytes as they are, and reads no answer.
type verbatim struct{}

func (verbatim) Marshal(v any) ([]byte, error)   { return v.([]byte), nil }
func (verbatim) Unmarshal(_ []byte, _ any) error { return nil }
func (verbatim) Name() string                    { return "proto" }
