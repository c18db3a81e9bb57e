package telemetry

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/telemetry/metrics"
)

const (
	// maxScrapers bounds connections to the page: anybody in the cluster may make them.
	maxScrapers = 32
	// maxPages bounds how many are being sent at a time: a large one takes some megabytes.
	maxPages = 4
	// scrapeLate is how long a page may take, with its turn: Prometheus gives up after 10 s.
	scrapeLate = 15 * time.Second
)

// ownScope is how the lines of Envoy's page begin that the totals have, too.
const ownScope = "envoy_traffic_"

// MetricsServer serves Prometheus the metrics of the agent, of Envoy and of the application in one response.
type MetricsServer struct {
	Address     string
	Application ApplicationPage
	Envoy       *envoy.Admin
	Traffic     func() []*dto.MetricFamily // Pipeline.Families
	Started     time.Time
	Connected   func() bool      // to the control plane
	Expiry      func() time.Time // of the proxy's certificate
	Configured  func() time.Time // when Envoy received its configuration; zero if it has none
	Suspects    func() int       // peers that the agent steers requests away from
	// Loads returns the hosts loaded on demand, and the failures to load one.
	Loads func() (hosts, failures int)
	// Ready returns why the proxy cannot carry traffic, or nil.
	Ready func(context.Context) error
	// Register adds more paths. It may be nil.
	Register func(*http.ServeMux)
	Log      *slog.Logger
}

// Listen opens the server's port.
func (s *MetricsServer) Listen() (net.Listener, error) {
	l, err := net.Listen("tcp", s.Address)
	if err != nil {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("listen for Prometheus: %w", err), "port_in_use"), "stop the process that uses the port (find it with ss -ltnp), or set --metrics to another address")
	}
	return httpserver.LimitListener(l, maxScrapers), nil
}

// Serve serves /metrics and /stats/prometheus, which are the same, until ctx ends.
func (s *MetricsServer) Serve(ctx context.Context, l net.Listener) error {
	slots, warnings := httpserver.NewSlots(maxPages), rate.Sometimes{Interval: time.Minute}
	page := func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), scrapeLate)
		defer cancel()
		release, err := slots.Acquire(ctx, r.RemoteAddr)
		if err != nil {
			http.Error(w, "too many concurrent scrapes", http.StatusServiceUnavailable)
			return
		}
		defer release()
		theirs := s.Application.fetch(ctx)
		w.Header().Set("Content-Type", metrics.ContentType)
		ours := s.families()
		if metrics.Write(w, ours) != nil {
			return // the client went: there is nobody to tell
		}
		taken := map[string]bool{}
		for _, f := range ours {
			taken[f.GetName()] = true
		}
		s.copyStatistics(ctx, w, taken)
		if err := addApplication(w, theirs, taken); err != nil {
			warnings.Do(func() { s.Log.Warn("cannot scrape the application's metrics", "port", s.Application.Port, "err", err) })
		}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", page)
	mux.HandleFunc("GET /stats/prometheus", page)
	s.registerLifecycle(mux)
	if s.Register != nil {
		s.Register(mux)
	}
	server := httpserver.Config{Handler: mux, WriteTimeout: scrapeLate + 5*time.Second, IdleTimeout: 90 * time.Second, MaxHeaderBytes: 16 << 10, Tune: httpserver.TrackConns, Log: s.Log}
	if err := httpserver.Serve(ctx, l, server); err != nil {
		return fmt.Errorf("serve %s: %w", s.Address, err)
	}
	return nil
}

// families are what was counted about calls, and about the agent itself.
func (s *MetricsServer) families() []*dto.MetricFamily {
	connected := 0.0
	if s.Connected() {
		connected = 1
	}
	seconds := func(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }
	hosts, failures := s.Loads()
	out := append(s.Traffic(),
		metrics.Gauge("isthmus_agent_start_time_seconds", "Start time of the agent, in Unix seconds. Counters start from this time.", seconds(s.Started)),
		metrics.Gauge("isthmus_agent_connected", "1 if the agent is connected to the control plane, otherwise 0.", connected),
		metrics.Gauge("isthmus_agent_suspected_peers", "Number of unresponsive or dead endpoints and east-west gateway addresses that the proxy avoids.", float64(s.Suspects())),
		metrics.Gauge("isthmus_agent_loaded_hosts", "Number of hosts that the sidecar has loaded on demand.", float64(hosts)),
		metrics.Counter("isthmus_agent_host_load_failures_total", "DNS queries and connections that failed because their host could not be loaded.", float64(failures)),
		metrics.Gauge("isthmus_agent_certificate_expiry_time_seconds", "Expiry time of the proxy's certificate, in Unix seconds.", seconds(s.Expiry())),
	)
	if at := s.Configured(); !at.IsZero() {
		out = append(out, metrics.Gauge("isthmus_agent_config_time_seconds", "Time when Envoy received its current configuration, in Unix seconds.", seconds(at)))
	}
	return out
}

// copyStatistics appends Envoy's own page, whole lines of it, without what the totals have, and notes its families. An Envoy that does not
// answer leaves it out.
func (s *MetricsServer) copyStatistics(ctx context.Context, w io.Writer, taken map[string]bool) {
	resp, err := s.Envoy.Do(ctx, http.MethodGet, "/stats/prometheus")
	if err != nil {
		return
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return
	}
	lines := bufio.NewScanner(io.LimitReader(resp.Body, envoy.MaxPage))
	out := bufio.NewWriterSize(w, 16<<10)
	defer out.Flush()
	for lines.Scan() {
		line := lines.Text()
		if strings.HasPrefix(line, ownScope) || strings.HasPrefix(line, "# TYPE "+ownScope) {
			continue
		}
		if name, isType := strings.CutPrefix(line, "# TYPE "); isType {
			name, _, _ = strings.Cut(name, " ")
			taken[name] = true
		}
		out.WriteString(line)
		if out.WriteByte('\n') != nil {
			return
		}
	}
}
