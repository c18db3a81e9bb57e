//go:build integration

package meshtest_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/meshtest"
)

// asker speaks to the metrics socket of a control plane, each time on a connection of its own.
func asker(c *meshtest.Cluster) *http.Client {
	socket := c.Status().GetMetricsSocket()
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}}
}

// TestOwnMetrics: a control plane says over its socket how its proxies, its services and the other members are.
func TestOwnMetrics(t *testing.T) {
	t.Parallel()
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	west := m.Cluster("west")
	proxy := west.Run(meshtest.Instance{Namespace: "shop", Name: "reviews-1", Service: "reviews", Export: true})
	awaitExport(t, m.Cluster("east"))
	proxy.Synced()

	var page []byte
	until(t, "the proxy's health report", func() bool { // it travels apart from xDS and from the export
		response, err := asker(west).Get("http://metrics/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if page, err = io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s, %v", response.Status, err)
		}
		return !regexp.MustCompile(`service="reviews",state="ready"} 0`).Match(page)
	})
	for _, want := range []string{
		`isthmus_build_info\{cluster="west",commit=".*",version=".+"\} 1`,
		`isthmus_xds_clients\{cluster="west",kind="sidecar"\} 1`,
		`isthmus_xds_pushes_total\{cluster="west",type="cds"\} [1-9]`,
		`isthmus_service_endpoints\{cluster="west",namespace="shop",service="reviews",state="ready"\} 1`,
		`isthmus_federation_member_up\{cluster="west",member="east"\} [01]`, // gossip may not have found it yet
		`isthmus_federation_catalogue_received_timestamp_seconds\{cluster="west",member="east"\} 1`,
		`isthmus_federation_document_sequence\{cluster="west"\} [1-9]`,
		`isthmus_trust_root_expiry_timestamp_seconds\{cluster="west",root_id="[0-9a-f]{16}"\} [1-9]`,
		`isthmus_trust_intermediate_expiry_timestamp_seconds\{cluster="west"\} [1-9]`,
		`isthmus_trust_leaf_expiry_timestamp_seconds\{cluster="west"\} [1-9]`,
		`isthmus_trust_rotation_phase\{cluster="west",phase="idle"\} 1`,
		`go_goroutines\{cluster="west"\} [1-9]`,
	} {
		if !regexp.MustCompile(`(?m)^` + want).Match(page) {
			t.Errorf("no line like %s\n%s", want, page)
		}
	}
}

// TestAskedTooMuch: while a thousand dear questions about calls wait to be answered, proxies get changes. How soon is a figure.
func TestAskedTooMuch(t *testing.T) {
	east := meshtest.Start(t, meshtest.Clusters("east")).Cluster("east")
	one := east.Run(review("reviews-1"))
	caller := east.Proxy("other", "caller")
	caller.Wait("it is there", has(local, "10.1.0.1:8080"))
	for i := range 5_000 {
		served(east, "east", fmt.Sprint("service-", i), 200, 1)
	}
	change := func() time.Duration { // the median of a few
		var took []time.Duration
		for i := range 15 {
			begun := time.Now()
			if one.Report(i%2 == 1); i%2 == 1 {
				caller.Wait("it is back", has(local, "10.1.0.1:8080"))
			} else {
				caller.Wait("it is out", has(local))
			}
			took = append(took, time.Since(begun))
		}
		one.Report(true)
		caller.Wait("it is back", has(local, "10.1.0.1:8080"))
		slices.Sort(took)
		return took[len(took)/2]
	}
	quiet := change()

	ctx, cancel := context.WithCancel(t.Context())
	client, now := asker(east), time.Now()
	question := fmt.Sprintf("http://metrics/api/v1/query_range?step=1&start=%d&end=%d&query=%s", now.Add(-5*time.Minute).Unix(), now.Unix(),
		url.QueryEscape(`sum by (destination_service) (rate(istio_requests_total{destination_service=~"(s|e|r|v)*.*"}[1m]))`))
	var asked sync.WaitGroup
	var answered atomic.Int64
	for range 1000 {
		asked.Go(func() {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, question, nil)
			if err != nil {
				t.Error(err)
				return
			}
			if response, err := client.Do(request); err == nil {
				_, _ = io.Copy(io.Discard, response.Body)
				response.Body.Close()
				answered.Add(1)
			}
		})
	}
	for answered.Load() == 0 && ctx.Err() == nil { // they are being worked on
		time.Sleep(time.Millisecond)
	}
	busy, done := change(), answered.Load()
	cancel()
	asked.Wait()
	t.Logf("figure: a change takes %v, and %v while a thousand questions wait, %d of which were answered", quiet, busy, done)
	if done >= 1000 {
		t.Error("all questions were answered before the changes were there")
	}
}
