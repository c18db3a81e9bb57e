package story

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	shop "isthmus.dev/isthmus/demo/shop/answer"
	"isthmus.dev/isthmus/internal/backoff"
)

// openShop exposes the storefront at the ingress gateway, and sends a tenth of the requests for reviews to version v2.
const openShop = `apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: storefront, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [` + shopHost + `]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: storefront, namespace: shop}
spec:
  hosts: [` + shopHost + `]
  gateways: [storefront]
  http: [{route: [{destination: {host: storefront}}]}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: reviews, namespace: shop}
spec:
  host: reviews.shop.svc.clusterset.local
  subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews.shop.svc.clusterset.local]
  http:
  - route:
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: v1}, weight: 90}
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: v2}, weight: 10}
`

// bookkeeping keeps one session to the ledger, as to a database, and writes to it every second.
const bookkeeping = `while :; do
  (exec 3<>/dev/tcp/ledger.shop.svc.clusterset.local/7000; while read -r -t 9 -u 3 && echo sale >&3; do sleep 1; done)
  sleep 1
done`

const (
	shopHost = "shop.example.com"
	// visitEvery is the pause between two requests through the ingress gateway.
	visitEvery = 500 * time.Millisecond
)

// open starts traffic that stays until the demo ends, so that every view of the dashboard has something to show.
func (s *story) open(ctx context.Context) error {
	east := s.live.Document.Clusters[0]
	if east.Ingress == nil {
		return errors.New("the demo has no ingress gateway")
	}
	if _, err := s.commands.run(ctx, openShop, "--cluster", east.Name, "apply", "-f", "-"); err != nil {
		return err
	}
	s.screen.Say("  " + east.Name + " applies a Gateway for the storefront, and a canary: 10% of the requests for reviews go to v2")
	s.loads.running.Go(func() {
		args := []string{"--cluster", east.Name, "workload", "run", "--name", "billing", "-n", "shop", "--", "bash", "-c", bookkeeping}
		if _, err := s.commands.run(ctx, "", args...); ctx.Err() == nil && err != nil {
			s.screen.Say("  billing has stopped")
		}
	})
	s.screen.Say("  billing opens a lasting TCP session to the ledger in west")
	page, err := visit(ctx, east.Ingress.HTTP)
	for limit := time.Now().Add(settleLimit); err != nil; page, err = visit(ctx, east.Ingress.HTTP) {
		if time.Now().After(limit) || !backoff.Sleep(ctx, visitEvery) {
			return fmt.Errorf("visit the storefront through the ingress gateway: %w", err)
		}
	}
	var called []string
	for _, service := range slices.Sorted(maps.Keys(page.Calls)) {
		called = append(called, page.Calls[service].Cluster+"/"+service)
	}
	s.screen.Say(fmt.Sprintf("  a visit passes through the ingress gateway and %s/storefront to %s", page.Cluster, strings.Join(called, ", ")),
		fmt.Sprintf("    curl -H 'Host: %s' http://%s/", shopHost, east.Ingress.HTTP))
	s.loads.running.Go(func() {
		for backoff.Sleep(ctx, visitEvery) {
			_, _ = visit(ctx, east.Ingress.HTTP) // the sidecars count failures
		}
	})
	return s.trace(ctx, east.Name)
}

// trace sends one sampled request to the storefront. Few of the visits are sampled.
func (s *story) trace(ctx context.Context, from string) error {
	id := fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())
	_, err := s.commands.run(ctx, "", "demo", "call", "--from", from, "--to", "storefront.shop.svc.cluster.local", "--count", "1",
		"--header", "traceparent=00-"+id+"-1111111111111111-01")
	if err == nil {
		s.screen.Say("  the trace " + id + " follows one request through the shop")
	}
	return err
}

// visit requests the storefront's page, and fails unless all of the storefront's own calls succeed.
func visit(ctx context.Context, ingress string) (page shop.Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+ingress+"/", nil)
	if err != nil {
		return page, err
	}
	request.Host, request.Close = shopHost, true
	response, err := new(http.Transport).RoundTrip(request) // without the environment's HTTP proxy
	if err != nil {
		return page, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return page, fmt.Errorf("got %s", response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&page)
	for service, call := range page.Calls {
		if call.Error != "" {
			err = fmt.Errorf("its call to %s failed: %s", service, call.Error)
		}
	}
	return page, err
}

// rotate replaces the root CA, and counts the requests that fail meanwhile.
func (s *story) rotate(ctx context.Context) error {
	before, err := s.watch.upTo(ctx, time.Now())
	if err != nil {
		return err
	}
	begin, authority := time.Now(), s.live.Topology.Authority().Name
	s.screen.Say("  " + authority + " runs isthmus trust rotate")
	if _, err := s.commands.run(ctx, "", "--cluster", authority, "trust", "rotate", "--soak", "1s"); err != nil {
		return err
	}
	took := time.Since(begin)
	after, err := s.watch.upTo(ctx, time.Now())
	if err != nil {
		return err
	}
	var requests, failed uint64
	for _, row := range after.Since(before) {
		requests, failed = requests+row.Requests, failed+row.Errors
	}
	s.screen.Say(fmt.Sprintf("  every cluster and proxy has the new root CA after %.0f s; %d of %d requests failed",
		took.Seconds(), failed, requests))
	return nil
}
