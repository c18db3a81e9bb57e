package checks

import (
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

const (
	// churnEvery is the duration of a round. The clusters take turns as the server.
	churnEvery = 20 * time.Second
	// A round's Service is called churnCalled rounds later, and its objects are deleted churnDeleted rounds later.
	// Both are even, so that the same cluster is the server.
	churnCalled, churnDeleted = 2, 4
	// churnPods is the number of rounds after which each cluster replaces a Deployment.
	churnPods = 6
)

// churnServer has a new export, and rules that apply to the pods and the Service under load.
const churnServer = `
apiVersion: v1
kind: Service
metadata: {name: ROUND, namespace: shop}
spec: {` + soakService + `}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: ROUND, namespace: shop, annotations: {isthmus.dev/require-sidecar: "false"}} # so the edge proxy serves it too
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: ROUND, namespace: shop}
spec:
  selector: {matchLabels: {role: server}}
  action: DENY
  rules: [{to: [{operation: {ports: ["8080"], paths: [/ROUND]}}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: ROUND, namespace: shop}
spec:
  parentRefs: [{group: "", kind: Service, name: web}]
  rules:
  - filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: x-round, value: ROUND}]}}]
    backendRefs: [{name: web, port: 80}]
`

// churnClient has rules for the new import and for the one under load. The rewrite avoids the path that churnServer denies.
const churnClient = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: ROUND, namespace: shop}
spec: {host: ROUND.shop.svc.clusterset.local, trafficPolicy: {loadBalancer: {simple: ROUND_ROBIN}}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: ROUND, namespace: shop}
spec:
  hosts: [ROUND.shop.svc.clusterset.local]
  http: [{name: ROUND, rewrite: {uri: /rewritten}, route: [{destination: {host: ROUND.shop.svc.clusterset.local}}]}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: ROUND-loaded, namespace: shop}
spec:
  host: LOADED
  trafficPolicy: {connectionPool: {http: {http2MaxRequests: LIMIT}}}
  subsets: [{name: ROUND, labels: {role: server}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: ROUND-loaded, namespace: shop}
spec: {hosts: [LOADED], http: [{name: ROUND, route: [{destination: {host: LOADED}}]}]}
`

func groupV1(group, resource string) schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: group, Version: "v1", Resource: resource}
}

// roundName has a fixed length, so that stored bytes do not grow with the number of digits.
func roundName(round int) string { return fmt.Sprintf("round-%05d", round) }

// churn creates and deletes objects on a fixed schedule until the soak ends. It never uses a name twice.
func churn(t *testing.T, east, west mcsNamespace, begin time.Time) {
	clients := map[mcsNamespace]string{}
	for _, n := range []mcsNamespace{east, west} {
		clients[n] = n.podField(t, "client", "metadata.name")
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	var sent, failed atomic.Int64
	rounds, pods := int(*soakFor/churnEvery), 0
	for round, server, client := 0, east, west; round < rounds; round, server, client = round+1, client, server {
		// Samples are taken at whole multiples of churnEvery, between two rounds.
		time.Sleep(time.Until(begin.Add(time.Duration(round)*churnEvery + churnEvery/4)))
		name := roundName(round)
		server.apply(t, server.ns, churnServer, "ROUND", name)
		client.apply(t, client.ns, churnClient, "ROUND_ROBIN", "ROUND_ROBIN", "ROUND", name,
			"LOADED", client.host("from-"+server.Name), "LIMIT", fmt.Sprint(10000+round))
		if round >= churnCalled {
			called := roundName(round - churnCalled)
			calls.Go(func() {
				l, err := client.burst(t, clients[client], "http://"+client.host(called)+"/"+called)
				sent.Add(int64(l.Sent))
				failed.Add(int64(l.Failed))
				if err != nil {
					t.Errorf("%s: %s calls %s: %v", time.Now().UTC().Format(time.TimeOnly), client.Name, called, err)
				}
			})
		}
		if round >= churnDeleted {
			deleteRound(t, server, client, roundName(round-churnDeleted))
		}
		if round%churnPods < 2 {
			server.deploySoakPod(t, name, "server", injectOn)
			pods++
			if round >= churnPods {
				server.retire(t, roundName(round-churnPods))
			}
		}
	}
	calls.Wait()
	t.Logf("figure: %d rounds of 8 objects, %d pods; %d requests to new Services, %d failed", rounds, pods, sent.Load(), failed.Load())
}

func deleteRound(t *testing.T, server, client mcsNamespace, name string) {
	for _, resource := range []string{"virtualservices", "destinationrules"} {
		client.remove(t, groupV1("networking.istio.io", resource), name)
		client.remove(t, groupV1("networking.istio.io", resource), name+"-loaded")
	}
	server.remove(t, groupV1("gateway.networking.k8s.io", "httproutes"), name)
	server.remove(t, authorizationPolicies, name)
	server.remove(t, serviceExports, name)
	server.remove(t, coreServices, name)
}

// retire deletes a Deployment, whose pod must have become ready.
func (n mcsNamespace) retire(t *testing.T, name string) {
	if ready := n.run(t, "get", "deployment", name, "-o", "jsonpath={.status.readyReplicas}"); ready != "1" {
		t.Errorf("%s: the pod of %s is not ready after %v", n.Name, name, churnPods*churnEvery)
	}
	n.remove(t, groupV1("apps", "deployments"), name)
}

// burst sends POST requests from a pod for one second. It returns an error if any fails.
func (n mcsNamespace) burst(t *testing.T, pod, url string) (l load, err error) {
	out, err := n.exec(t, spdyStreams, n.ns, pod+"/echo", "", "/echo", "load", "--for", "1s", "--rps", "5", "--method", "POST", url)
	if err == nil {
		err = json.Unmarshal([]byte(out), &l)
	}
	if err == nil && l.Failed > 0 {
		err = fmt.Errorf("requests failed: %s", out)
	}
	return l, err
}
