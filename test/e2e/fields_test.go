//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// fieldRules are for both services of TestHTTPFields, in the namespace of the callers.
const fieldRules = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: fields, namespace: shop}
spec:
  hosts: [fields.strangers.svc.clusterset.local]
  http:
  - match: [{uri: {prefix: /headers}}]
    headers:
      request: {set: {x-set: new, host: other.example}, add: {x-path: "%REQ(:path)% 100%%"}, remove: [x-gone]}
      response: {set: {x-app: set}, add: {x-app: added}, remove: [x-secret]}
    route: [{destination: {host: fields.strangers.svc.clusterset.local}, headers: {request: {set: {x-own: "1"}}}}]
  - {match: [{uri: {prefix: /prefix}}], rewrite: {uri: /new, authority: new.example}, route: [{destination: {host: fields.strangers.svc.clusterset.local}}]}
  - {match: [{uri: {prefix: /regex}}], rewrite: {uriRegexRewrite: {match: "^/regex/([^/]+)/(.*)$", rewrite: '/\2/\1'}}, route: [{destination: {host: fields.strangers.svc.clusterset.local}}]}
  - {match: [{uri: {prefix: /moved}}], redirect: {uri: /there, authority: there.example, port: 8443, scheme: https, redirectCode: 307}}
  - {match: [{uri: {prefix: /derived}}], redirect: {derivePort: FROM_REQUEST_PORT, prefixRewrite: /there}}
  - {match: [{uri: {prefix: /answered}}], directResponse: {status: 418, body: {string: short and stout}}}
  - {match: [{uri: {prefix: /bytes}}], directResponse: {status: 200, body: {bytes: e30=}}, headers: {response: {set: {content-type: application/json}}}}
  - match: [{uri: {prefix: /cors}}]
    corsPolicy: {allowOrigins: [{prefix: "https://a."}], allowMethods: [GET], allowHeaders: [x-token], exposeHeaders: [x-count], maxAge: 1h, allowCredentials: true, unmatchedPreflights: IGNORE}
    route: [{destination: {host: fields.strangers.svc.clusterset.local}}]
  - {match: [{uri: {prefix: /match}, queryParams: {v: {exact: "2"}}, scheme: {exact: http}, withoutHeaders: {x-no: {}}}], directResponse: {status: 201}}
  - {match: [{uri: {prefix: /mine}, sourceNamespace: bank}, {uri: {prefix: /mine}, sourceLabels: {team: red}}], directResponse: {status: 500}}
  - {match: [{uri: {prefix: /mine}, sourceNamespace: shop, sourceLabels: {team: blue}}], directResponse: {status: 201}}
  - {match: [{uri: {prefix: /counted}, statPrefix: counted}], route: [{destination: {host: fields.strangers.svc.clusterset.local}}]}
  - {route: [{destination: {host: fields.strangers.svc.clusterset.local}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: frail, namespace: shop}
spec:
  hosts: [frail.strangers.svc.clusterset.local]
  http:
  - match: [{uri: {prefix: /stay}}]
    retries: {attempts: 4, retryOn: 5xx, retryRemoteLocalities: false, retryIgnorePreviousHosts: false, backoff: 20ms}
    route: [{destination: {host: frail.strangers.svc.clusterset.local}}]
  - {retries: {attempts: 4, retryOn: 5xx}, route: [{destination: {host: frail.strangers.svc.clusterset.local}}]}
`

// TestHTTPFields: each field of a VirtualService's HTTP rules acts on calls within a cluster and into another.
func TestHTTPFields(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "2", "--no-app")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	serve := func(cluster, service string, argv ...string) {
		d.workload(t, cluster, "fields-server", append([]string{"--name", service + "-1", "-n", "strangers", "--service", service, "--port", "http:8000", "--export", "--", self, ":8000"}, argv...)...)
	}
	serve("west", "fields")
	serve("west", "frail")
	serve("east", "frail", "broken")
	const host, frail = "fields.strangers.svc.clusterset.local:8000", "frail.strangers.svc.clusterset.local:8000"
	for _, from := range []string{"west", "east"} {
		d.apply(t, from, fieldRules)
	}
	for _, from := range []string{"west", "east"} {
		t.Run("from "+from, func(t *testing.T) {
			eventually(t, 60*time.Second, func() string {
				client := d.workload(t, from, "fields-client", "--name", "fields-client", "-n", "shop", "--label", "team=blue", "--", self, host, frail)
				<-client.done
				answers := map[string]string{}
				for line := range strings.Lines(client.output()) {
					sent, answer, _ := strings.Cut(line, " => ")
					answers[sent] = answer
				}
				for _, c := range fieldCases {
					answer := answers[strconv.Quote(c.send)]
					for _, part := range c.want {
						if !strings.Contains(answer, part) || c.not != "" && strings.Contains(answer, c.not) {
							return fmt.Sprintf("%q is answered %q, want %q and no %q\n%s", c.send, answer, c.want, c.not, client.output())
						}
					}
				}
				return ""
			})
		})
	}
	t.Run("retries that stay", func(t *testing.T) { // few, as retries of answers have a budget
		if got := d.call(t, "east", frail+"/away", "--count", "2"); got.ByCode["200"] != 2 {
			t.Errorf("where retries may leave the cluster: %v", got)
		}
		if got := d.call(t, "east", frail+"/stay", "--count", "2"); got.ByCode["503"] != 2 {
			t.Errorf("where they may not: %v, want 503 though another cluster answers", got)
		}
	})
	t.Run("through the ingress gateway", func(t *testing.T) { fieldsAtGateway(t, d) })
	t.Run("statistics of a route", func(t *testing.T) {
		const counter = "vhost." + host + ".route.counted.upstream_rq_total"
		d.call(t, "east", host+"/counted", "--count", "7")
		if counters := d.envoyCounters(t, d.cluster(t, "east"), strings.TrimPrefix(caller, "east/"), "route.counted"); counters[counter] != 7 {
			t.Errorf("%s is not 7 in %v", counter, counters)
		}
	})
}

// fieldsAtGateway binds copies of fieldRules to east's ingress gateway, and sends fieldCases there.
func fieldsAtGateway(t *testing.T, d *demo) {
	d.apply(t, "east", anyHostGateway+strings.NewReplacer(
		"{name: fields,", "{name: fields-at-gateway,", "hosts: [fields.strangers.svc.clusterset.local]", "hosts: ['*']\n  gateways: [any]",
		"{name: frail,", "{name: frail-at-gateway,", "hosts: [frail.strangers.svc.clusterset.local]", "hosts: [frail.example]\n  gateways: [any]",
	).Replace(fieldRules))
	differences := map[string][]string{
		"GET /derived/b": {"301 ", "location=http://a/there/b:"}, // the client named no port
		"GET /match?v=2 x-forwarded-proto: https": {"201 "}, // the header is not trusted
		"GET /mine": {"saw GET /mine"}, // the source is the gateway
	}
	eventually(t, time.Minute, func() string {
		for _, c := range fieldCases {
			host, want := "a", c.want
			if c.frail {
				host = "frail.example"
			}
			if other, ok := differences[c.send]; ok {
				want = other
			}
			answer := oneAnswer(d.cluster(t, "east").Ingress.HTTP, fieldRequest(c.send, host))
			if slices.ContainsFunc(want, func(part string) bool { return !strings.Contains(answer, part) }) || c.not != "" && strings.Contains(answer, c.not) {
				return fmt.Sprintf("%q got %q, want %q and no %q", c.send, answer, want, c.not)
			}
		}
		return ""
	})
}
