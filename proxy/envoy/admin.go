package envoy

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
)

// AdminTimeout is how long Envoy may take to respond to a cheap admin request.
const AdminTimeout = time.Second

// passed are the pages of Envoy's admin that the agent hands on. None changes anything.
var passed = []string{"/runtime", "/stats", "/stats/prometheus", "/config_dump", "/clusters", "/listeners", "/server_info", "/certs"}

// Admin is a client of Envoy's admin API.
type Admin struct{ client *http.Client }

// NewAdmin returns a client for the admin API at a Unix socket.
func NewAdmin(socket string) *Admin {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return &Admin{client: &http.Client{Transport: &http.Transport{DialContext: dial, MaxIdleConns: 4, IdleConnTimeout: 5 * time.Second}}}
}

// Register adds routes that forward to Envoy's read-only admin endpoints.
func (e *Admin) Register(mux *http.ServeMux) {
	for _, page := range passed {
		mux.HandleFunc("GET "+page, e.pass)
	}
}

// pass hands a page of Envoy's on.
func (e *Admin) pass(w http.ResponseWriter, r *http.Request) {
	page := r.URL.Path
	if r.URL.RawQuery != "" {
		page += "?" + r.URL.RawQuery
	}
	resp, err := e.Do(r.Context(), http.MethodGet, page)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer resp.Body.Close()
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body) // the client went, or Envoy did: there is nobody to tell
}

// Do asks Envoy's admin. The caller closes the body.
func (e *Admin) Do(ctx context.Context, method, pathAndQuery string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://envoy"+pathAndQuery, nil)
	if err != nil {
		return nil, fmt.Errorf("query envoy's admin API: %w", err)
	}
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("query envoy's admin API: %w", err)
	}
	return resp, nil
}

// Text returns up to 1 MiB of a response. Any status but 200 is an error.
func (e *Admin) Text(ctx context.Context, method, pathAndQuery string) (string, error) {
	resp, err := e.Do(ctx, method, pathAndQuery)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("envoy returned HTTP %d: %s", resp.StatusCode, bytes.TrimSpace(body))
	}
	return string(body), err
}

// Post sends a request that changes Envoy.
func (e *Admin) Post(ctx context.Context, pathAndQuery string) error {
	_, err := e.Text(ctx, http.MethodPost, pathAndQuery)
	return err
}

// count has Envoy say what it has counted, again and again until ctx ends.
func (e *Admin) count(ctx context.Context) error {
	backoff.Sleep(ctx, backoff.UntilBeat(backoff.Beat)) // so that the ticks are aligned
	ticks := time.NewTicker(bootstrap.FlushEvery)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticks.C:
			e.Flush(ctx)
		}
	}
}

// Flush has Envoy tell the collector what has moved since the last time. It does so when
// somebody looks at its statistics, and never by itself (see bootstrap.FlushEvery).
func (e *Admin) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, AdminTimeout)
	defer cancel()
	_, _ = e.Text(ctx, http.MethodGet, "/stats?type=TextReadouts&filter=^$") // the shortest page; one that does not run has nothing to tell
}

// HasEndpoints reports whether Envoy has a cluster, and an endpoint in it.
func (e *Admin) HasEndpoints(ctx context.Context, cluster string) bool {
	page, err := e.Text(ctx, http.MethodGet, "/clusters?filter="+url.QueryEscape("^"+regexp.QuoteMeta(cluster)+"$"))
	return err == nil && strings.Contains(page, "::health_flags::")
}

// Ready tells why Envoy is not serving; nil when it is live.
func (e *Admin) Ready(ctx context.Context) error {
	_, err := e.Text(ctx, http.MethodGet, "/ready")
	return err
}
