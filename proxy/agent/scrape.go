package agent

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"

	"isthmus.dev/isthmus/internal/connlimit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/metrics"
)

// MetricsPort is where Prometheus finds a sidecar's page, by Istio's convention.
const MetricsPort = 15020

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

// listenScrapes makes the socket for Prometheus; nil without an error: there is to be none.
func (a *Agent) listenScrapes() (net.Listener, error) {
	if a.cfg.Metrics == "" {
		return nil, nil
	}
	l, err := net.Listen("tcp", a.cfg.Metrics)
	if err != nil {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("listen for Prometheus: %w", err), "port_in_use"), "stop the process that uses the port (find it with ss -ltnp), or set --metrics to another address")
	}
	return connlimit.Listen(l, maxScrapers), nil
}

// serveScrapes serves /metrics and /stats/prometheus, which are the same, until ctx ends.
func (a *Agent) serveScrapes(ctx context.Context, l net.Listener) error {
	if l == nil {
		return nil
	}
	slots := connlimit.NewSlots(maxPages)
	page := func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), scrapeLate)
		defer cancel()
		release, err := slots.Acquire(ctx, r.RemoteAddr)
		if err != nil {
			http.Error(w, "too many concurrent scrapes", http.StatusServiceUnavailable)
			return
		}
		defer release()
		theirs := a.cfg.Application.fetch(ctx)
		w.Header().Set("Content-Type", metrics.ContentType)
		ours := a.families()
		if metrics.Write(w, ours) != nil {
			return // the client went: there is nobody to tell
		}
		taken := map[string]bool{}
		for _, f := range ours {
			taken[f.GetName()] = true
		}
		a.copyStatistics(ctx, w, taken)
		a.addApplication(w, theirs, taken)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", page)
	mux.HandleFunc("GET /stats/prometheus", page)
	server := &http.Server{
		Handler: mux, ReadHeaderTimeout: 5 * time.Second, WriteTimeout: scrapeLate + 5*time.Second, IdleTimeout: 90 * time.Second, MaxHeaderBytes: 16 << 10,
	}
	connlimit.Track(server)
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	select {
	case <-ctx.Done():
		server.Close()
		<-failed
		return ctx.Err()
	case err := <-failed:
		return fmt.Errorf("serve %s: %w", a.cfg.Metrics, err)
	}
}

// families are what was counted about calls, and about the agent itself.
func (a *Agent) families() []*dto.MetricFamily {
	connected := 0.0
	if a.hub.link.live.Load() {
		connected = 1
	}
	seconds := func(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }
	out := append(slices.Concat(a.collector.Families(), a.signals.Families(), a.telling.families()),
		metrics.Gauge("isthmus_agent_start_time_seconds", "Start time of the agent, in Unix seconds. Counters start from this time.", seconds(a.started)),
		metrics.Gauge("isthmus_agent_connected", "1 if the agent is connected to the control plane, otherwise 0.", connected),
		metrics.Gauge("isthmus_agent_certificate_expiry_time_seconds", "Expiry time of the proxy's certificate, in Unix seconds.", seconds(a.identity.current.Load().chain[0].NotAfter)),
	)
	if p := a.hub.published.Load(); p != nil {
		out = append(out, metrics.Gauge("isthmus_agent_config_time_seconds", "Time when Envoy received its current configuration, in Unix seconds.", seconds(p.at)))
	}
	return out
}

// copyStatistics appends Envoy's own page, whole lines of it, without what the totals have, and notes its families. An Envoy that does not
// answer leaves it out.
func (a *Agent) copyStatistics(ctx context.Context, w io.Writer, taken map[string]bool) {
	resp, err := a.envoy.get(ctx, http.MethodGet, "/stats/prometheus")
	if err != nil {
		return
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return
	}
	lines := bufio.NewScanner(io.LimitReader(resp.Body, maxPage))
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
