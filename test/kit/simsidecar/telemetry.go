package simsidecar

import (
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
)

const (
	// flushEvery is the interval at which Envoy flushes metrics and spans, and requestsPerFlush what each peer has in it.
	flushEvery, requestsPerFlush = 2 * time.Second, 2
	// sampling is the default share of requests that are traced.
	sampling = 0.01
)

// counting numbers the metrics reports across streams. It is owned by the current stream.
type counting struct {
	id     []byte
	number uint64
}

// eachFlush calls flush periodically, starting at a random time, until it fails or ctx ends.
func eachFlush(ctx context.Context, flush func() error) error {
	for next := time.Now().Add(mathrand.N(flushEvery)); backoff.Sleep(ctx, time.Until(next)); {
		next = time.Now().Add(flushEvery)
		if err := flush(); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// sendMetrics reports one series per peer at each flush.
func (s *Sidecar) sendMetrics(ctx context.Context, conn *grpc.ClientConn, c *counting) error {
	reports, err := workloadrpc.NewTrafficClient(conn).Report(ctx)
	if err != nil {
		return err
	}
	if _, err := reports.Recv(); err != nil {
		return err
	}
	report := metrics.NewSpeaker(c.id).Report(time.Now(), s.batch())
	return eachFlush(ctx, func() error {
		if len(report.Counts) == 0 {
			return nil // as an agent without traffic
		}
		c.number++
		_ = reports.Send(&workloadpb.TrafficReport{ // Recv reports a broken stream
			Counting: report.Counting, Number: c.number, OverMs: report.OverMs, Series: report.Series, Counts: report.Counts,
		})
		if _, err := reports.Recv(); err != nil {
			return err
		}
		report.Counting, report.Series = nil, nil // a stream carries them once
		s.record(func(t *Status) { t.Reports++ })
		return nil
	})
}

func (s *Sidecar) batch() *metrics.Batch {
	b := &metrics.Batch{Since: time.Now().Add(-flushEvery)}
	add := func(series traffic.Series, attempts uint64) {
		m := metrics.Moved{Series: series}
		m.Protocol, m.Code, m.Requests, m.Attempts, m.Milliseconds = mesh.HTTP, 200, requestsPerFlush, attempts, 10
		m.Buckets[2], m.Buckets[3] = 1, requestsPerFlush-1
		b.Moved = append(b.Moved, m)
	}
	for _, p := range s.config.Servers {
		add(traffic.Series{Reporter: traffic.Source, Destination: p.Party, Service: p.Service}, requestsPerFlush)
	}
	for _, p := range s.config.Clients {
		add(traffic.Series{Reporter: traffic.Destination, Source: p.Party, Service: p.Service}, 0)
	}
	return b
}

// sendSpans sends the spans of the sampled requests, in one request for each flush that has any.
func (s *Sidecar) sendSpans(ctx context.Context, conn *grpc.ClientConn) error {
	return eachFlush(ctx, func() error {
		var spans []*workloadpb.Spans_Span
		for scope, peers := range map[string][]Peer{traffic.SourceScope: s.config.Servers, traffic.DestinationScope: s.config.Clients} {
			for i := range len(peers) * requestsPerFlush {
				if mathrand.Float64() < sampling {
					spans = append(spans, newSpan(scope, peers[i/requestsPerFlush]))
				}
			}
		}
		if len(spans) == 0 {
			return nil
		}
		data, err := proto.Marshal(&workloadpb.Spans{Resources: []*workloadpb.Spans_Resource{{Scopes: []*workloadpb.Spans_Scope{{Spans: spans}}}}})
		if err != nil {
			return err
		}
		if _, err := workloadrpc.NewSignalsClient(conn).Tell(ctx, &workloadpb.SignalsRequest{Spans: data}); err != nil {
			return err
		}
		s.record(func(t *Status) { t.Spans += len(spans) })
		return nil
	})
}

func newSpan(scope string, p Peer) *workloadpb.Spans_Span {
	id, now := []byte(rand.Text()), uint64(time.Now().UnixNano())
	span := &workloadpb.Spans_Span{Trace: id[:16], Id: id[16:24], StartNs: now - uint64(5*time.Millisecond), EndNs: now}
	for key, value := range map[string]string{
		"http.method": "GET", "http.url": fmt.Sprintf("http://%s/items/7", p.Service), "http.status_code": "200", "response_flags": "-", "guid:x-request-id": string(id),
		traffic.SpanTag: fmt.Sprintf("%s http/%s:%d %s/%s/%s/%s/%s spiffe://%s default", scope, p.Service, Port, p.Cluster, p.Namespace, p.Workload, p.App, p.Version, p.Principal),
	} {
		span.Attributes = append(span.Attributes, &workloadpb.Spans_Attribute{Key: []byte(key), Value: &workloadpb.Spans_Value{Text: []byte(value)}})
	}
	return span
}
