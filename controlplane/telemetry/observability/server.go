package observability

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"
	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/jaegerapi"
	"isthmus.dev/isthmus/controlplane/telemetry/promapi"
	"isthmus.dev/isthmus/controlplane/telemetry/selfmetrics"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/trust/observer"
	"isthmus.dev/isthmus/trust/store"
)

// ServerConfig of a Server.
type ServerConfig struct {
	Cluster    *Cluster
	Federation Federation
	// Listen opens the local listener, which needs no client certificate.
	Listen func(context.Context) (net.Listener, error)
	// Expose is platform.Settings.ExposeMetrics.
	Expose func(prometheus.Gatherer)
	// Collectors is platform.Settings.Collectors.
	Collectors []prometheus.Collector
	// ObserveListen is a host:port for remote clients with certificates; empty: none.
	ObserveListen string
	// ObserveListener, if set, is served instead of a listener at ObserveListen.
	ObserveListener net.Listener
	// Dir and Keeper store the credentials of those clients.
	Dir    string
	Keeper store.Keeper
	Log    *slog.Logger
}

// Server serves the Prometheus and Jaeger APIs and the control plane's own metrics.
type Server struct {
	config    ServerConfig
	telemetry *Telemetry
	// observers opens the credentials of programs elsewhere. Their authority is made the first time.
	observers func() (*observer.Book, error)
}

// NewServer returns a Server; call Run next.
func NewServer(c ServerConfig) *Server {
	return &Server{config: c, telemetry: c.Cluster.Telemetry, observers: sync.OnceValues(func() (*observer.Book, error) {
		dir, err := store.OpenKept(filepath.Join(c.Dir, "observers"), c.Keeper)
		if err != nil {
			return nil, err
		}
		return observer.Open(dir, time.Now)
	})}
}

// Traces searches this cluster's spans and completes them with those of other clusters.
func (s *Server) Traces() Traces {
	return Traces{Local: s.telemetry.Traces, Federation: s.config.Federation}
}

// Run serves until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	listener, err := s.config.Listen(ctx)
	if err != nil {
		return err
	}
	log, own := loglevel.Of(s.config.Log, "telemetry"), s.scraped()
	if s.config.Expose != nil {
		s.config.Expose(own)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { s.note(ctx, s.own()); return nil })
	group.Go(func() error { return s.serveObservers(ctx) })
	group.Go(func() error {
		return promapi.Serve(ctx, listener, s.telemetry.Queries(), own, log, jaegerapi.Handler(s.Traces(), log))
	})
	return group.Wait()
}

// Serve serves the same APIs as the local listener on one more, whose clients are already authenticated.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	log := loglevel.Of(s.config.Log, "telemetry")
	return promapi.Serve(ctx, listener, s.telemetry.Queries(), s.scraped(), log, jaegerapi.Handler(s.Traces(), log))
}

// note keeps what the control plane says of itself beside what is counted about calls, until ctx ends.
func (s *Server) note(ctx context.Context, own prometheus.Gatherer) {
	tick, before := time.NewTicker(telemetry.Interval), 0
	defer tick.Stop()
	for {
		families, err := own.Gather()
		if err != nil {
			s.config.Log.Warn("some of the control plane's own metrics are missing", "err", err)
		}
		refused := s.telemetry.Metrics.Note(time.Now(), families)
		if refused > 0 && before == 0 {
			s.config.Log.Warn("the control plane's own metrics exceed the series limit; scrape /metrics to get all of them", "series", refused)
		}
		before = refused
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// scraped is own for /metrics. A scrape requests the health summaries of the members without a stream.
func (s *Server) scraped() prometheus.Gatherer {
	own := s.own()
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		s.config.Federation.Scraped()
		return own.Gather()
	})
}

// own are the control plane's own metrics.
func (s *Server) own() prometheus.Gatherer {
	page := func() *selfmetrics.Facts { return s.config.Cluster.page(s.config.Federation) }
	counted := []prometheus.Collector{
		s.config.Cluster.Proxies.Meter, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	}
	return selfmetrics.New(s.telemetry.config.Name, page, append(counted, s.config.Collectors...)...)
}
