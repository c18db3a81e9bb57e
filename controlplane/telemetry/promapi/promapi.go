// Package promapi answers Prometheus's HTTP API from what the control plane keeps, so that Grafana, Kiali and Prometheus itself read
// a mesh that has no Prometheus: https://prometheus.io/docs/prometheus/latest/querying/api/. Beside it is the control plane's own
// page, for a Prometheus to scrape.
package promapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/prometheus/promql"
	"golang.org/x/net/netutil"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/internal/httpserver"
	"isthmus.dev/isthmus/internal/version"
)

const (
	// mostParallel questions are answered at once; others wait for their turn, within their time.
	mostParallel = 2
	// maxConnections are served at once; others wait.
	maxConnections = 256
	// maxForm bounds what a question is, in bytes, and so what its regular expressions take to be read: some seconds at worst.
	maxForm = 32 << 10
)

// parallel is how many questions are answered at once: they never have more than half of the processors, so that proxies get their
// changes meanwhile.
func parallel() int { return min(mostParallel, max(1, runtime.GOMAXPROCS(0)/2)) }

// server answers. Each path has a method.
type server struct {
	queries *telemetry.Queries
	turns   chan struct{}
	now     func() time.Time
	log     *slog.Logger
}

// Serve answers on a listener until ctx ends. Own are the metrics of the control plane itself.
func Serve(ctx context.Context, l net.Listener, queries *telemetry.Queries, own prometheus.Gatherer, log *slog.Logger, other ...http.Handler) error {
	err := httpserver.Serve(ctx, netutil.LimitListener(l, maxConnections), httpserver.Config{
		Handler: Handler(queries, own, log, other...), ReadTimeout: 10 * time.Second, WriteTimeout: 2 * telemetry.QueryTimeout, IdleTimeout: time.Minute,
		MaxHeaderBytes: 2 * maxForm, Log: log,
	})
	if err != nil {
		return fmt.Errorf("serve the Prometheus API: %w", err)
	}
	return nil
}

// Handler answers the API, and /metrics. Other gets what is asked below /api/ and is not Prometheus'.
func Handler(queries *telemetry.Queries, own prometheus.Gatherer, log *slog.Logger, other ...http.Handler) http.Handler {
	api, mux := HandlerAt(queries, own, log, time.Now), http.NewServeMux()
	mux.Handle("/", api)
	for _, h := range other {
		mux.Handle("/api/", h)
		mux.Handle("/api/v1/", api)
	}
	return mux
}

// HandlerAt is Handler, without others, for a time that is another one: tests let an hour pass in seconds.
func HandlerAt(queries *telemetry.Queries, own prometheus.Gatherer, log *slog.Logger, now func() time.Time) http.Handler {
	s := &server{queries: queries, turns: make(chan struct{}, parallel()), now: now, log: log}
	mux := http.NewServeMux()
	for path, answer := range map[string]func(context.Context, *form) (any, error){
		"/api/v1/query": s.query, "/api/v1/query_range": s.queryRange, "/api/v1/series": s.series, "/api/v1/labels": s.labels,
	} {
		mux.Handle("GET "+path, s.answer(answer))
		mux.Handle("POST "+path, s.answer(answer))
	}
	mux.Handle("GET /api/v1/label/{name}/values", s.answer(s.values))
	mux.Handle("GET /api/v1/metadata", s.answer(s.metadata))
	mux.Handle("GET /api/v1/status/buildinfo", s.answer(func(context.Context, *form) (any, error) {
		return map[string]string{"version": prometheusVersion, "revision": version.String()}, nil
	}))
	for _, probe := range []string{"/-/healthy", "/-/ready"} {
		mux.HandleFunc("GET "+probe, func(http.ResponseWriter, *http.Request) {})
	}
	mux.HandleFunc("GET /federate", s.federate)
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'none'; form-action 'self'")
		_, _ = io.WriteString(w, index) // who does not read it is gone
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(own, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn), ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: mostParallel,
	}))
	return mux
}

// index is for people who look here with a browser. It must contain a semicolon, or Kiali panics while it looks for Jaeger's version.
const index = `<!doctype html><meta charset="utf-8"><title>Isthmus: metrics</title><h1>Mesh metrics</h1>
<form action="api/v1/query"><input name="query" size="80" value="sum by (source_cluster, destination_service) (rate(istio_requests_total[1m]))"> <button>Query</button></form>
<p>This address serves the Prometheus query API; use it as a data source in Grafana or Kiali. <a href="api/v1/label/__name__/values">Metric names</a>, <a href="metrics">control plane metrics</a>.</p>
`

// prometheusVersion is the release whose API this is: askers look at it to know what they may ask.
const prometheusVersion = "3.0.0"

// problem is an error by Prometheus's names for its kinds.
type problem struct {
	kind string
	code int
	error
}

// annotated is an answer with what is to be known about it.
type annotated struct {
	data            any
	warnings, infos []string
}

func badData(err error) error { return problem{"bad_data", http.StatusBadRequest, err} }

// answer answers in JSON, in turn.
func (s *server) answer(answer func(context.Context, *form) (any, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := s.inTurn(w, r, func(ctx context.Context, f *form) (any, error) {
			data, err := answer(ctx, f)
			if err != nil {
				return nil, err
			}
			with, ok := data.(annotated)
			if !ok {
				with.data = data
			}
			out := object{"data", with.data, "status", "success"}
			if len(with.warnings) > 0 {
				out = append(out, "warnings", with.warnings)
			}
			if len(with.infos) > 0 {
				out = append(out, "infos", with.infos)
			}
			s.respond(w, http.StatusOK, out) // within the turn, or results would pile up for clients that do not read
			return nil, nil
		})
		if err != nil {
			p := kindOf(err)
			s.respond(w, p.code, object{"error", p.Error(), "errorType", p.kind, "status", "error"})
		}
	})
}

// respond gives the client half of a query's time, so that the next query outlasts a client that does not read.
func (s *server) respond(w http.ResponseWriter, code int, body object) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(telemetry.QueryTimeout / 2)) // else the server's applies
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	out := bufio.NewWriter(w)
	if err := errors.Join(encode(out, body), out.WriteByte('\n'), out.Flush()); err != nil {
		s.log.Debug("cannot write the HTTP response", "err", err)
	}
}

func (s *server) inTurn(w http.ResponseWriter, r *http.Request, answer func(context.Context, *form) (any, error)) (any, error) {
	f, err := read(w, r, s.now())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), f.timeout)
	defer cancel()
	if r.Header.Get(telemetry.ViewHeader) == telemetry.EdgeView {
		ctx = telemetry.WithEdgeView(ctx)
	}
	select {
	case s.turns <- struct{}{}:
		defer func() { <-s.turns }()
		return answer(ctx, f)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func kindOf(err error) problem {
	var known problem
	var late promql.ErrQueryTimeout
	var ended promql.ErrQueryCanceled
	switch {
	case errors.As(err, &known):
		return known
	case errors.As(err, &late), errors.Is(err, context.DeadlineExceeded):
		return problem{"timeout", http.StatusServiceUnavailable, err}
	case errors.As(err, &ended), errors.Is(err, context.Canceled):
		return problem{"canceled", 499, err}
	}
	return problem{"execution", http.StatusUnprocessableEntity, err}
}
