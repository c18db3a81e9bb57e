//go:build faults

package checks

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	boundedURL   = "http://web.shop.svc.clusterset.local/"
	boundedRedis = "redis.shop.svc.clusterset.local"
	boundedRate  = 50 // GETs per second
)

// boundedNginx responds in the format of the echo image, and logs each request.
const boundedNginx = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: web-VERSION, namespace: shop, labels: {app: web}}
spec:
  selector: {matchLabels: {app: web, version: VERSION}}
  template:
    metadata: {labels: {app: web, version: VERSION}, annotations: {sidecar.istio.io/proxyCPU: 100m}}
    spec:
      securityContext: {runAsUser: 65534}
      containers:
      - name: app
        image: isthmus.local/apps:1
        command:
        - sh
        - -ec
        - |
          cat >/tmp/conf <<'END'
          daemon off; pid /tmp/pid; events {}
          http {
            client_body_temp_path /tmp/1; proxy_temp_path /tmp/2; fastcgi_temp_path /tmp/3; uwsgi_temp_path /tmp/4; scgi_temp_path /tmp/5;
            server { listen 8080; access_log /tmp/requests; return 200 '{"cluster": "MEMBER/VERSION"}'; }
            server { listen 8081; access_log off; return 200; }
          }
          END
          exec nginx -e stderr -c /tmp/conf
        readinessProbe: {httpGet: {path: /, port: 8081}, periodSeconds: 2, timeoutSeconds: 5}
        lifecycle: {preStop: {sleep: {seconds: 5}}}
`

// boundedServices admit east's client in every cluster, so that only the boundary keeps it out of west.
const boundedServices = `
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec: {selector: {app: web}, ports: [{name: http, port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: redis, namespace: shop}
spec: {selector: {app: redis}, ports: [{name: tcp, port: 6379}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: client, namespace: shop}
spec: {action: ALLOW, rules: [{from: [{source: {principals: [east.mesh.example.com/ns/shop/sa/client]}}]}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web, namespace: shop}
spec:
  host: web.shop.svc.clusterset.local
  subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: redis, namespace: shop}
spec: {host: redis.shop.svc.clusterset.local}
`

const boundedCanary = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web, namespace: shop}
spec:
  hosts: [web.shop.svc.clusterset.local]
  http:
  - headers: {response: {set: {x-release: canary}}}
    route:
    - {destination: {host: web.shop.svc.clusterset.local, subset: v1}, weight: 80}
    - {destination: {host: web.shop.svc.clusterset.local, subset: v2}, weight: 20}
`

// boundedClient starts two Redis writes a second while /tmp/write exists, each on a new connection.
const boundedClient = `
apiVersion: v1
kind: ServiceAccount
metadata: {name: client, namespace: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: client, namespace: shop}
spec:
  selector: {matchLabels: {app: client}}
  template:
    metadata: {labels: {app: client}, annotations: {sidecar.istio.io/proxyCPU: 400m}}
    spec:
      serviceAccountName: client
      terminationGracePeriodSeconds: 1
      containers:
      - {name: echo, image: "isthmus.local/echo:1", resources: {requests: {cpu: 200m}}}
      - name: app
        image: isthmus.local/apps:1
        command: [sh, -c, 'while sleep 0.5; do test -e /tmp/write && timeout 5 redis-cli -h ` + boundedRedis + ` incr writes & done']
`

// TestTrafficStaysInsideRegionBoundary has east and north in the region eu, and west outside it. All export nginx and Redis.
// The client is in east, which follows the canary route of the owner, north.
func TestTrafficStaysInsideRegionBoundary(t *testing.T) {
	east, north, west := clusters[0], clusters[1], clusters[2]
	boundedFederation(t, east, north, west)
	east.kubectl(t, "-n", "shop", "annotate", "destinationrule", "web", "redis", "isthmus.dev/boundary=region/eu")
	east.apply(t, "shop", boundedClient)
	east.kubectl(t, "-n", "shop", "rollout", "status", "deployment/client", "--timeout", "5m")
	east.inDeployment(t, "client", "touch /tmp/write")
	servedBy := func(c *cluster, member string) {
		t.Helper()
		eventually(t, member+" serves the canary route", func() error {
			out, err := east.inClient("curl -sSfi -m 5 " + boundedURL)
			if err := wants(out, err, "x-release: canary"); err != nil {
				return err
			}
			return wants(out, err, member+"/")
		})
		c.awaitRedisWrite(t)
	}
	servedBy(east, "east")
	if out := east.inDeployment(t, "redis", "curl -si -m 10 "+boundedURL); !strings.Contains(out, " 403 ") {
		t.Errorf("the ALLOW policy does not deny another service account:\n%s", out)
	}

	east.failsNoGet(t, "drain", []string{"east", "north"}, func() {
		t.Log(east.isthmus(t, "", "cluster", "drain", "--yes", "--timeout", "2m"))
		servedBy(north, "north")
	})
	east.failsNoGet(t, "rollout", []string{"north"}, func() {
		old := strings.Fields(north.kubectl(t, "-n", "shop", "get", "pods", "-l", "app=web", "-o", "name"))
		north.kubectl(t, "-n", "shop", "rollout", "restart", "deployment", "-l", "app=web")
		north.kubectl(t, append([]string{"-n", "shop", "wait", "--for=delete", "--timeout=5m"}, old...)...)
	})
	// Without the boundary, the healthy west would rank above the drained east.
	east.failsNoGet(t, "loss of north", []string{"north", "east"}, func() {
		north.killAllNodes(t)
		east.awaitRedisWrite(t)
		time.Sleep(20 * time.Second) // long enough for the control plane to notice too
	})

	east.kubectl(t, "-n", "shop", "delete", "deployment", "web-v1", "web-v2", "redis", "--cascade=foreground")
	end := east.load(t, "client", "GET", boundedURL, boundedRate/5)
	time.Sleep(10 * time.Second) // the length of the measurement
	if result := end(); result.Failed != result.Sent {
		t.Errorf("requests succeed without an endpoint inside the region: %s", result.text)
	}
	logged := func() string {
		return west.inDeployment(t, "web-v1", "cat /tmp/requests") + west.inDeployment(t, "web-v2", "cat /tmp/requests")
	}
	if requests, writes := logged(), west.redisWrites(t); requests != "" || writes > 0 {
		t.Errorf("%d Redis writes and these requests left the region:\n%.2000s", writes, requests)
	}

	// Only the boundary has kept the traffic out of west, and the two counts would have shown it.
	east.kubectl(t, "-n", "shop", "annotate", "destinationrule", "web", "redis", "isthmus.dev/boundary-")
	west.awaitRedisWrite(t)
	eventually(t, "west gets requests without the boundary", func() error {
		_, err := east.inClient("curl -sSf -m 5 " + boundedURL)
		return wants(logged(), err, "GET /")
	})
}

// boundedFederation installs Isthmus and the servers. North is the first member and exporter, and so owns the services.
func boundedFederation(t *testing.T, east, north, west *cluster) {
	t.Helper()
	install := slices.Concat([]string{"install"}, images,
		[]string{"--timeout", "5m", "--set", "controlPlane.replicas=1,gateway.replicas=1,gateway.deregistrationDelay=0s,edge.enabled=false"})
	for _, m := range []struct {
		*cluster
		member, region string
	}{{north, "north", "eu"}, {east, "east", "eu"}, {west, "west", "us"}} {
		t.Cleanup(func() { m.removeReplaced(t) })
		m.diagnoseOnFailure(t)
		if m.cluster == north {
			m.isthmus(t, "", slices.Concat(install, []string{"--cluster", m.member, "--federation", "mesh.example.com", "--region", m.region})...)
		} else {
			m.isthmus(t, "", install...)
			token := north.isthmus(t, "", "cluster", "token", "create", m.member, "--namespaces", "shop")
			m.isthmus(t, token, "cluster", "join", "--token", "-", "--region", m.region)
		}
		m.apply(t, "shop", strictShop)
		m.apply(t, "shop", boundedServices)
		m.apply(t, "shop", restrictedProgram, "PROGRAM", "redis", "COMMAND", "exec redis-server --protected-mode no --dir /tmp")
		for _, version := range []string{"v1", "v2"} {
			m.apply(t, "shop", boundedNginx, "MEMBER", m.member, "VERSION", version)
		}
		m.kubectl(t, "-n", "shop", "rollout", "status", "deployment", "--timeout", "5m")
		for _, service := range []string{"web", "redis"} {
			m.isthmus(t, "", "service", "export", service, "-n", "shop")
		}
	}
	north.apply(t, "shop", boundedCanary)
	east.kubectl(t, "-n", "shop", "annotate", "serviceexport", "web", "isthmus.dev/accept-routes-from=north")
}

// failsNoGet sends GETs on a fixed schedule during an event and 10 s beyond. Each member must serve some, with the canary's weights.
func (c *cluster) failsNoGet(t *testing.T, name string, members []string, event func()) {
	t.Helper()
	end := c.load(t, "client", "GET", boundedURL, boundedRate)
	event()
	time.Sleep(10 * time.Second)
	result := end()
	var seen struct {
		P90Ms, P99Ms float64
		Clusters     map[string]int
	}
	if err := json.Unmarshal([]byte(result.text), &seen); err != nil {
		t.Fatal(err)
	}
	t.Logf("figure: %s: %d of %d GETs failed, p90 %.1f ms, p99 %.1f ms, served by %v",
		name, result.Failed, result.Sent, seen.P90Ms, seen.P99Ms, seen.Clusters)
	if result.Failed > 0 {
		t.Errorf("%s: GETs failed: %s", name, result.text)
	}
	for _, member := range members {
		if seen.Clusters[member+"/v1"] == 0 {
			t.Errorf("%s: %s served nothing, only %v", name, member, slices.Sorted(maps.Keys(seen.Clusters)))
		}
	}
	// With at least 500 requests, these limits are over five standard deviations away.
	if percent := 100 * (seen.Clusters["east/v2"] + seen.Clusters["north/v2"]) / result.Sent; percent < 10 || percent > 30 {
		t.Errorf("%s: the canary got %d%% of the requests, want about 20%%", name, percent)
	}
}

// killAllNodes stops every pod of the cluster without warning, until the test ends.
func (c *cluster) killAllNodes(t *testing.T) {
	t.Helper()
	nodes, err := c.typed.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, node := range nodes.Items {
		c.fault(t, "node-kill", node.Name)
		t.Cleanup(func() { c.fault(t, "node-start", node.Name) })
	}
}

func (c *cluster) inDeployment(t *testing.T, name, line string) string {
	t.Helper()
	return strings.TrimSpace(c.kubectl(t, "-n", "shop", "exec", "deploy/"+name, "-c", "app", "--", "sh", "-c", line))
}

// redisWrites returns how many of the client's writes this cluster's Redis has received.
func (c *cluster) redisWrites(t *testing.T) int {
	t.Helper()
	n, err := strconv.Atoi(c.inDeployment(t, "redis", "redis-cli incrby writes 0"))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func (c *cluster) awaitRedisWrite(t *testing.T) {
	t.Helper()
	before := c.redisWrites(t)
	eventually(t, "the Redis of "+c.Name+" gets a write", func() error {
		if c.redisWrites(t) == before {
			return fmt.Errorf("it still has %d", before)
		}
		return nil
	})
}
