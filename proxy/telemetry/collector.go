package telemetry

import (
	"context"
	"crypto/rand"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	dto "github.com/prometheus/client_model/go"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
)

// This file is where a proxy's Envoy says what it has counted about calls. It keeps the totals, whatever becomes of that
// Envoy, and tells the control plane, now or when that is back. What is counted and kept is decided in proxy/telemetry/metrics.

const (
	// exportLate is how long Envoy's message may take when it is asked what it has counted: a millisecond where nobody else wants
	// the processor.
	exportLate = 200 * time.Millisecond
	// reportLate is how long a control plane may take for the last reports of a proxy that ends.
	reportLate = time.Second
)

// Collector implements OpenTelemetry's collectorpb.MetricsServiceServer. Use New.
type Collector struct {
	collectorpb.UnimplementedMetricsServiceServer
	party    func() traffic.Party
	log      *slog.Logger
	refusals rate.Sometimes
	id       [16]byte  // names the counting, which begins here
	moved    bell.Bell // rung when queue changes
	names    atomic.Pointer[workloadpb.Telemetry]

	mu     sync.Mutex // guards all below
	totals *metrics.Totals
	// blocked are the addresses by which blocked connections are counted.
	blocked metrics.Blocked
	// overrides are what is left out of what anybody hears.
	overrides metrics.Overrides
	queue     metrics.Queue
	refused   uint64 // data points
	// connections are the long TCP connections and HTTP streams that are open.
	connections metrics.Connections
	// recountAt is when they are next counted, by the timer recount; zero if none is open.
	recountAt time.Time
	recount   *time.Timer
	// away is since when no control plane has been there, while none is.
	away time.Time
}

// NewCollector makes a collector that has counted nothing. Party is what the proxy's own workload is called now.
func NewCollector(party func() traffic.Party, log *slog.Logger) *Collector {
	c := &Collector{party: party, log: log, totals: metrics.NewTotals(), refusals: rate.Sometimes{Interval: time.Minute}, away: time.Now()}
	c.blocked = metrics.Blocked{}
	rand.Read(c.id[:]) // never fails (crypto/rand)
	return c
}

// Export takes what has moved in an Envoy.
func (c *Collector) Export(_ context.Context, r *collectorpb.ExportMetricsServiceRequest) (*collectorpb.ExportMetricsServiceResponse, error) {
	denied := metrics.TakeDenials(c.party(), c.names.Load(), r.GetResourceMetrics())
	moved, refused, why := metrics.Read(c.party(), r.GetResourceMetrics())
	moved = append(moved, denied...)
	c.mu.Lock()
	c.blocked.Limit(time.Now(), moved)
	moved = c.totals.WithoutHandshakes(moved)
	c.totals.Add(time.Now(), moved)
	c.queue.Add(time.Now(), c.overrides.Told(moved))
	c.refused += uint64(refused)
	c.mu.Unlock()
	c.moved.Ring()
	if refused == 0 {
		return &collectorpb.ExportMetricsServiceResponse{}, nil
	}
	c.refusals.Do(func() { c.log.Warn("envoy sent invalid metrics", "refused", refused, "err", why) })
	return &collectorpb.ExportMetricsServiceResponse{PartialSuccess: &collectorpb.ExportMetricsPartialSuccess{
		RejectedDataPoints: int64(refused), ErrorMessage: why.Error(),
	}}, nil
}

// Report tells a control plane on one stream until that ends. One report is under way at a time: what moves meanwhile adds up to
// the next.
func (c *Collector) Report(ctx context.Context, client workloadrpc.TrafficClient) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client.Report(ctx)
	if err != nil {
		return err
	}
	if _, err := stream.Recv(); err != nil {
		return err
	}
	c.met()
	defer c.parted()
	speaker := metrics.NewSpeaker(c.id[:])
	for range c.moved.Watch(ctx) {
		for batch := c.next(); batch != nil; batch = c.next() {
			_ = stream.Send(speaker.Report(time.Now(), batch)) // a broken stream is reported by its Recv
			ack, err := stream.Recv()
			if err != nil {
				return err
			}
			c.acknowledged(ack.GetNumber())
		}
	}
	return ctx.Err()
}

func (c *Collector) met() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue.Away(c.away)
}

func (c *Collector) parted() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.away = time.Now()
}

func (c *Collector) next() *metrics.Batch {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.queue.Next()
}

func (c *Collector) acknowledged(number uint64) {
	c.mu.Lock()
	c.queue.Acknowledged(number)
	c.mu.Unlock()
	c.moved.Ring()
}

// Settle waits until the control plane knows of every call that Envoy was just asked about.
func (c *Collector) Settle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, exportLate+reportLate)
	defer cancel()
	select {
	case <-ctx.Done():
		return
	case <-time.After(exportLate): // nothing says that nothing has moved
	}
	for range c.moved.Watch(ctx) {
		c.mu.Lock()
		told := c.queue.Empty()
		c.mu.Unlock()
		if told {
			return
		}
	}
}

// Override leaves something out of metrics from now on. The totals go on, so that a metric that is back has all.
func (c *Collector) Override(o metrics.Overrides) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.overrides = o
}

// NameDenials sets the configuration from which denials get the names of policies and services.
func (c *Collector) NameDenials(t *workloadpb.Telemetry) { c.names.Store(t) }

// Families are the totals, and what there is to say about them.
func (c *Collector) Families() []*dto.MetricFamily {
	c.mu.Lock()
	defer c.mu.Unlock()
	return append(c.overrides.Page(c.totals.Families()),
		metrics.Gauge("isthmus_agent_series", "Traffic metric series (label combinations) that the agent holds.", float64(c.totals.Len())),
		metrics.Counter("isthmus_agent_series_evicted_total", "Series evicted at the series limit. An evicted series restarts at 0 if it returns.", float64(c.totals.Evicted)),
		metrics.Counter("isthmus_agent_refused_total", "Invalid metric values from Envoy that were dropped.", float64(c.refused)),
		metrics.Counter("isthmus_agent_lost_total", "Requests and connections not reported to the control plane because the buffer was full.", float64(c.queue.Lost)),
	)
}
