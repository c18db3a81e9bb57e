package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/bootstrap"
)

// get asks Envoy's admin. The caller closes the body.
func (e *envoy) get(ctx context.Context, method, pathAndQuery string) (*http.Response, error) {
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

func (e *envoy) text(ctx context.Context, method, pathAndQuery string) (string, error) {
	resp, err := e.get(ctx, method, pathAndQuery)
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

func (e *envoy) post(ctx context.Context, pathAndQuery string) error {
	_, err := e.text(ctx, http.MethodPost, pathAndQuery)
	return err
}

// count has Envoy say what it has counted, again and again until ctx ends.
func (e *envoy) count(ctx context.Context) error {
	ticks := time.NewTicker(bootstrap.FlushEvery)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticks.C:
			e.flush(ctx)
		}
	}
}

// flush has Envoy tell the collector what has moved since the last time. It does so when
// somebody looks at its statistics, and never by itself (see bootstrap.FlushEvery).
func (e *envoy) flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, envoyLate)
	defer cancel()
	_, _ = e.text(ctx, http.MethodGet, "/stats?type=TextReadouts&filter=^$") // the shortest page; one that does not run has nothing to tell
}

// ready tells why Envoy is not serving; nil when it is live.
func (e *envoy) ready(ctx context.Context) error {
	_, err := e.text(ctx, http.MethodGet, "/ready")
	return err
}

// connections counts what clients have open.
func (e *envoy) connections(ctx context.Context) (int, error) {
	text, err := e.text(ctx, http.MethodGet, "/stats?format=json&filter=^"+mesh.ClientConnections+"$")
	if err != nil {
		return 0, err
	}
	var stats struct {
		Stats []struct {
			Value int `json:"value"`
		} `json:"stats"`
	}
	if err := json.Unmarshal([]byte(text), &stats); err != nil {
		return 0, fmt.Errorf("envoy's statistics: %w", err)
	}
	n := 0
	for _, s := range stats.Stats {
		n += s.Value
	}
	return n, nil
}
