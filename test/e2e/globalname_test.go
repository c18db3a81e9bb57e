package e2e

import (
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

	reaches("ratings:8080", "east")
	load := make(chan result, 1)
	go func() {
		load <- run(t, "", "demo", "call", "--dir", d.dir, "--from", "east", "--to", "ratings:8080/?delay=50ms", "--method", "POST",
			"--rps", "100", "--count", "600", "-o", "json")
	}()
	switches := 0
	for ; len(load) == 0; switches++ {
		setGlobal(switches%2 == 0)
		d.call(t, "east", "ratings:8080", "--count", "5", "--rps", "20")
	}
	var during calls
	decode(t, "demo call", (<-load).stdout, &during)
	if during.Failed != 0 || during.ByCluster["east"] != 600 || switches < 2 {
		t.Errorf("while the setting changed %d times: %v", switches, during)
	}

	// East has no Services of these names.
	setGlobal(true)
	reaches("reviews:8080", "west")
	reaches("inventory.shop:9090", "west", "--protocol", "grpc")
	reaches("ledger.shop.svc.cluster.local:7000", "west", "--protocol", "tcp")
	d.apply(t, "east", reviewsAtGateway)
	o := &outsider{t: t, d: d, at: map[string]string{"80": d.cluster(t, "east").Ingress.HTTP}}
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
