//go:build long

package e2e

import (
	"crypto/x509"
	"fmt"
	"testing"
	"time"
)

const globalNamespace = `---
{apiVersion: v1, kind: Namespace, metadata: {name: shop, annotations: {isthmus.dev/global: "%t"}}}`

const reviewsAtGateway = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: global, namespace: shop}
spec: {gatewayClassName: isthmus, listeners: [{name: http, port: 80, protocol: HTTP, hostname: global.example.com}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: global, namespace: shop}
spec: {parentRefs: [{name: global}], rules: [{backendRefs: [{name: reviews, port: 8080}]}]}
`

const ratingsInWest = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: ratings, namespace: shop}
spec: {host: ratings.shop.svc.clusterset.local, subsets: [{name: west, labels: {topology.istio.io/cluster: west}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: ratings, namespace: shop}
spec:
  hosts: [ratings.shop.svc.clusterset.local]
  http: [{route: [{destination: {host: ratings.shop.svc.clusterset.local, subset: west}}]}]
`

// ratingsService replaces east's Service; with another selector than ratings, it has no pods.
const ratingsService = `
apiVersion: v1
kind: Service
metadata: {name: ratings, namespace: shop}
spec: {selector: {app: %s}, ports: [{name: http, port: 8080}]}
`

func TestGlobalNames(t *testing.T) {
	d := up(t, "--clusters", "2")
	setGlobal := func(on bool) { d.apply(t, "east", fmt.Sprintf(globalNamespace, on)) }
	reaches := func(host, cluster string, args ...string) {
		t.Helper()
		eventually(t, time.Minute, func() string {
			if got := d.call(t, "east", host, append(args, "--count", "10")...); got.ByCluster[cluster] != 10 {
				return host + ": " + got.String()
			}
			return ""
		})
	}

	// switchUnderLoad turns the setting on and off until some POSTs have been sent. Meanwhile, the name must reach a cluster.
	switchUnderLoad := func(whileOn string) {
		load := make(chan result, 1)
		go func() {
			load <- run(t, "", "demo", "call", "--dir", d.dir, "--from", "east", "--to", "ratings:8080/?delay=50ms", "--method", "POST",
				"--rps", "100", "--count", "600", "-o", "json")
		}()
		for len(load) == 0 {
			setGlobal(true)
			reaches("ratings:8080", whileOn)
			setGlobal(false)
			reaches("ratings:8080", "east")
		}
		var got calls
		decode(t, "demo call", (<-load).stdout, &got)
		if got.Failed != 0 || got.ByCluster[whileOn] == 0 || got.ByCluster[whileOn]+got.ByCluster["east"] < 600 {
			t.Errorf("while the setting switched between east and %s: %v", whileOn, got)
		}
	}
	reaches("ratings:8080", "east")
	switchUnderLoad("east")
	d.apply(t, "east", ratingsInWest)
	switchUnderLoad("west")
	d.isthmus(t, "east", "delete", "virtualservice", "ratings", "-n", "shop")

	// East has no Services of these names.
	setGlobal(true)
	reaches("reviews:8080", "west")
	reaches("inventory.shop:9090", "west", "--protocol", "grpc")
	reaches("ledger.shop.svc.cluster.local:7000", "west", "--protocol", "tcp")
	d.apply(t, "east", reviewsAtGateway)
	o := &outsider{t: t, d: d, at: map[string]string{"80": d.cluster(t, "east").Ingress.HTTP}, roots: x509.NewCertPool()}
	eventually(t, time.Minute, func() string { return o.want("http://global.example.com/", nil, `"cluster":"west"`) })

	d.apply(t, "east", fmt.Sprintf(ratingsService, "none"))
	reaches("ratings:8080", "west")
	d.isthmus(t, "east", "delete", "namespace", "shop", "-n", "shop")
	eventually(t, time.Minute, func() string {
		if got := d.call(t, "east", "ratings:8080"); got.ByCode["503"] != 1 {
			return "without the setting: " + got.String()
		}
		return ""
	})
}
