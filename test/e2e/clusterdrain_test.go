//go:build long

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

const drainRules = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: inventory, namespace: shop}
spec:
  host: inventory.shop.svc.clusterset.local
  subsets: [{name: north, labels: {topology.istio.io/cluster: north}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: inventory, namespace: shop}
spec:
  hosts: [inventory.shop.svc.clusterset.local]
  http: [{route: [{destination: {host: inventory.shop.svc.clusterset.local, subset: north}}]}]
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: ratings, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [ratings.test]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: ratings, namespace: shop}
spec:
  hosts: [ratings.test]
  gateways: [ratings]
  http: [{route: [{destination: {host: ratings.shop.svc.clusterset.local}}]}]
`

// drainResult is the document of cluster drain.
type drainResult struct {
	Drained, Complete bool
	Flows             []struct {
		Host, From, Stays string
		To                []string
		RPS               float64
	}
}

func (r drainResult) outcome(service, from string) string {
	for _, f := range r.Flows {
		if f.Host == service+domain && f.From == from {
			return fmt.Sprintf("to %v, stays %q, busy %t", f.To, f.Stays, f.RPS > 0)
		}
	}
	return "no flow"
}

// loadFromEast sends requests on a fixed schedule until stop is called. None may fail.
func loadFromEast(t *testing.T, d *demo, service string, args ...string) (stop func()) {
	done := make(chan struct{})
	var load sync.WaitGroup
	args = slices.Concat([]string{"demo", "call", "--dir", d.dir, "--from", "east", "--to", service + domain, "-o", "json"},
		[]string{"--rps", "20", "--count", "40", "--concurrency", "40"}, args)
	load.Go(func() {
		for {
			if r := run(t, "", args...); !strings.Contains(r.stdout, `"failed":0,`) {
				t.Errorf("load on %s: %s%s", service, r.stdout, r.stderr)
				return
			}
			select {
			case <-done:
				return
			default:
			}
		}
	})
	return sync.OnceFunc(func() { close(done); load.Wait() })
}

func awaitServedBy(t *testing.T, d *demo, from, service, cluster string) {
	t.Helper()
	eventually(t, time.Minute, func() string {
		if got := d.call(t, from, service+domain, "--count", "20"); got.ByCluster[cluster] != 20 {
			return fmt.Sprintf("%s from %s is not served by %s: %v", service, from, cluster, got)
		}
		return ""
	})
}

func TestClusterDrain(t *testing.T) {
	d := up(t)
	d.apply(t, "east", drainRules)
	t.Run("an exporter under load", func(t *testing.T) { drainUnderLoad(t, d) })
	t.Run("the cluster of the ingress", func(t *testing.T) { drainIngressCluster(t, d) })
	t.Run("policies of the other clusters", func(t *testing.T) { drainUnderPolicies(t, d) })
	t.Run("an importer that cannot follow", func(t *testing.T) { drainTimesOut(t, d) })
	t.Run("the only exporter of a backend", func(t *testing.T) { drainBackend(t, d) })
}

func drainUnderLoad(t *testing.T, d *demo) {
	awaitServedBy(t, d, "east", "reviews", "north")
	defer loadFromEast(t, d, "reviews", "--method", "POST")()
	defer loadFromEast(t, d, "inventory")()
	if r := d.try(t, "north", "", "cluster", "drain"); r.code != 77 || !strings.Contains(r.stderr, "reviews"+domain) {
		t.Errorf("without a terminal or --yes: exit %d, want 77 and the preview\n%s", r.code, r.stderr)
	}
	awaitServedBy(t, d, "east", "reviews", "north")

	var result drainResult
	decode(t, "cluster drain", d.isthmus(t, "north", "cluster", "drain", "--yes", "-o", "json"), &result)
	for flow, want := range map[[2]string]string{
		{"reviews", "east"}:   `to [west], stays "", busy false`,
		{"ratings", "north"}:  `to [east], stays "", busy false`,
		{"inventory", "east"}: `to [], stays "pinned", busy true`,
	} {
		if got := result.outcome(flow[0], flow[1]); got != want || !result.Drained || !result.Complete {
			t.Errorf("%v: %s, want %s; the result is %+v", flow, got, want, result)
		}
	}
	if got := d.call(t, "east", "reviews"+domain, "--count", "20"); got.ByCluster["west"] != 20 {
		t.Errorf("when the command has returned: %v", got)
	}
	awaitServedBy(t, d, "north", "ratings", "east")
	for _, command := range []string{"cluster list", "cluster status", "service list", "check", "events"} {
		eventually(t, time.Minute, func() string {
			if r := d.try(t, "west", "", strings.Fields(command)...); !strings.Contains(r.stdout, "drained") {
				return fmt.Sprintf("%s in west does not show the drain:\n%s%s", command, r.stdout, r.stderr)
			}
			return ""
		})
	}

	d.fault(t, "kill", "north/controlplane")
	d.fault(t, "restore", "north/controlplane")
	decode(t, "cluster drain", d.isthmus(t, "north", "cluster", "drain", "-o", "json"), &result) // it asks only for a change
	if got := d.call(t, "east", "reviews"+domain, "--count", "20"); got.ByCluster["west"] != 20 {
		t.Errorf("after a restart of the drained cluster's control plane: %v", got)
	}
	d.isthmus(t, "north", "cluster", "undrain")
	awaitServedBy(t, d, "east", "reviews", "north")
	awaitServedBy(t, d, "north", "ratings", "north")
}

func drainIngressCluster(t *testing.T, d *demo) {
	client := &http.Client{Transport: &http.Transport{}, Timeout: 10 * time.Second}
	defer client.CloseIdleConnections()
	awaitIngress := func(cluster string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+d.cluster(t, "east").Ingress.HTTP, nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Host = "ratings.test"
		eventually(t, time.Minute, func() string {
			response, err := client.Do(request)
			if err != nil {
				return err.Error()
			}
			defer response.Body.Close()
			var got answer
			if err := json.NewDecoder(response.Body).Decode(&got); err != nil || got.Cluster != cluster {
				return fmt.Sprintf("status %d from %q, want %s: %v", response.StatusCode, got.Cluster, cluster, err)
			}
			return ""
		})
	}
	awaitIngress("east")
	d.isthmus(t, "east", "cluster", "drain", "--yes")
	awaitIngress("north")
	d.isthmus(t, "east", "cluster", "undrain")
	awaitIngress("east")
}

// drainTimesOut drains north while east has no control plane, so east's clients stay.
func drainTimesOut(t *testing.T, d *demo) {
	awaitServedBy(t, d, "east", "reviews", "north")
	d.fault(t, "kill", "east/controlplane")
	defer loadFromEast(t, d, "reviews")()
	r := d.try(t, "north", "", "cluster", "drain", "--yes", "--timeout", "10s", "-o", "json")
	if r.code != 75 || !strings.Contains(r.stdout, `"complete":false`) || !strings.Contains(tail(r.stderr, 2), "reviews"+domain+" from east") {
		t.Errorf("exit %d, want 75 and the traffic that has not moved\n%s%s", r.code, r.stdout, r.stderr)
	}
	d.fault(t, "restore", "east/controlplane")
	d.isthmus(t, "north", "cluster", "drain")
	awaitServedBy(t, d, "east", "reviews", "west")
}

// drainUnderPolicies drains east while all clusters have the same policy for ratings.
func drainUnderPolicies(t *testing.T, d *demo) {
	everywhere := func(spec string) {
		for _, cluster := range []string{"west", "north", "east"} {
			d.apply(t, cluster, "apiVersion: security.istio.io/v1\nkind: AuthorizationPolicy\nmetadata: {name: ratings, namespace: shop}\n"+
				"spec: {selector: {matchLabels: {app: ratings}}, "+spec+"}\n")
		}
	}
	everywhere("rules: [{from: [{source: {namespaces: [shop]}}]}]")
	eventually(t, time.Minute, func() string {
		const want = "ratings" + domain + " from east stays because of AuthorizationPolicy shop/ratings in cluster"
		if r := d.try(t, "east", "", "cluster", "drain"); !strings.Contains(r.stderr, want) {
			return "the preview does not name the policy:\n" + r.stderr
		}
		return ""
	})
	stop := loadFromEast(t, d, "ratings")
	defer stop()
	var result drainResult
	decode(t, "cluster drain", d.isthmus(t, "east", "cluster", "drain", "--yes", "-o", "json"), &result)
	if got := result.outcome("ratings", "east"); !strings.Contains(got, `stays "denied", busy true`) {
		t.Errorf("ratings from east: %s, want it to stay", got)
	}
	everywhere("rules: [{from: [{source: {principals: [demo.isthmus.internal/ns/shop/sa/caller]}}]}]")
	awaitServedBy(t, d, "east", "ratings", "north")
	stop()

	// The clusters' conditions are equal, but only a connection to another cluster has the SNI name of a slot.
	everywhere(`action: DENY, rules: [{when: [{key: connection.sni, values: ["s*"]}]}]`)
	eventually(t, time.Minute, func() string {
		run(t, "", "demo", "call", "--dir", d.dir, "--from", "east", "--to", "ratings"+domain, "--rps", "10", "--count", "20")
		if r := d.try(t, "east", "", "cluster", "drain"); r.code == 0 || !strings.Contains(r.stderr, "from east is denied in north") {
			return fmt.Sprintf("exit %d, want a failure that names the denial\n%s", r.code, r.stderr)
		}
		return ""
	})
	everywhere("rules: [{}]")
	d.isthmus(t, "east", "cluster", "undrain")
}

// drainBackend routes reviews to a Service that only west exports, and that the clients' Sidecar does not list.
func drainBackend(t *testing.T, d *demo) {
	const istio = "---\napiVersion: networking.istio.io/v1\nkind: %s\nmetadata: {name: reviews, namespace: shop, %s}\nspec: %s\n"
	d.isthmus(t, "north", "cluster", "undrain")
	awaitServedBy(t, d, "east", "reviews", "north")
	d.apply(t, "west", "apiVersion: v1\nkind: Service\nmetadata: {name: primary, namespace: shop}\n"+
		"spec: {selector: {app: reviews}, ports: [{name: http, port: 8080}]}\n")
	d.isthmus(t, "west", "service", "export", "primary", "-n", "shop")
	d.apply(t, "east", fmt.Sprintf(istio, "Sidecar", "", "{egress: [{hosts: [./reviews"+domain+"]}]}")+
		fmt.Sprintf(istio, "VirtualService", "", "{hosts: [reviews], http: [{route: [{destination: {host: primary}}]}]}"))
	awaitServedBy(t, d, "east", "reviews", "west")

	defer loadFromEast(t, d, "reviews", "--method", "POST")()
	d.isthmus(t, "west", "cluster", "drain", "--yes")
	awaitServedBy(t, d, "east", "reviews", "north")
	d.apply(t, "east", fmt.Sprintf(istio, "DestinationRule", "annotations: {isthmus.dev/boundary: region/us}", "{host: reviews}"))
	awaitServedBy(t, d, "east", "reviews", "west")
}
