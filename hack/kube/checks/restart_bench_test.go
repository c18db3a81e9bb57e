package checks

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
)

// restarted is how many pods serve.
const restarted = 100

// atOnce fits the machine, whose processors each node of the lab takes for its own. Kubernetes' default is 25%: see docs/adr/0065.
var atOnce = flag.String("at-once", fmt.Sprint(runtime.NumCPU()), "maxSurge and maxUnavailable of BenchmarkRestart")

// fleet is a deployment whose pods end at once when they are told to.
const fleet = `
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: FLEET, namespace: shop}
spec:
  replicas: PODS
  strategy: {rollingUpdate: {maxSurge: ATONCE, maxUnavailable: ATONCE}}
  selector: {matchLabels: {app: FLEET}}
  template:
    metadata: {labels: {app: FLEET, isthmus.dev/inject: INJECT}}
    spec:
      containers:
      - {name: echo, image: "isthmus.local/echo:1", readinessProbe: {httpGet: {path: /, port: 8080}}}
---
apiVersion: v1
kind: Service
metadata: {name: FLEET, namespace: shop}
spec: {type: NodePort, selector: {app: FLEET}, ports: [{name: http, port: 80, targetPort: 8080}]}
`

// BenchmarkRestart restarts all pods of an exported service while another cluster calls it: no call may fail, and the state is written once a
// second at most. Its baseline is the same without sidecars, called at a node port.
func BenchmarkRestart(b *testing.B) {
	all := ownLab(b, "bench", "--clusters", "2", "--nodes", "2", "--overlap")
	east, west := all[0], all[1]
	east.isthmus(b, "", append([]string{"install", "--cluster", "east", "--federation", "mesh.example.com"}, images...)...)
	west.isthmus(b, "", append([]string{"install"}, images...)...)
	west.isthmus(b, east.isthmus(b, "", "cluster", "token", "create", "west", "--namespaces", "shop"), "cluster", "join", "--token", "-")
	for _, kind := range []struct{ name, inject string }{{"plain", "disabled"}, {"meshed", "enabled"}} {
		b.Run(kind.name, func(b *testing.B) {
			for c, pods := range map[*cluster]int{east: 1, west: restarted} {
				c.apply(b, "shop", fleet, "FLEET", kind.name, "PODS", fmt.Sprint(pods), "INJECT", kind.inject, "ATONCE", *atOnce)
				c.rolledOut(b, kind.name, pods)
			}
			url := fmt.Sprintf("http://%s:%s/", west.Nodes[0].Link, west.kubectl(b, "-n", "shop", "get", "service", kind.name, "-o", "jsonpath={.spec.ports[0].nodePort}"))
			meshed := kind.inject == "enabled"
			if meshed {
				west.isthmus(b, "", "service", "export", kind.name, "-n", "shop")
				url = "http://" + kind.name + ".shop.svc.clusterset.local/"
			} else {
				defer west.kubectl(b, "-n", "shop", "delete", "deployment", kind.name, "--cascade=foreground")
			}
			time.Sleep(5 * time.Second) // the other cluster knows the name
			for range b.N {
				const secrets = `resource="secrets"`
				ended, before, start := east.load(b, kind.name, url), west.written(b, secrets), time.Now()
				west.kubectl(b, "-n", "shop", "rollout", "restart", "deployment", kind.name)
				west.rolledOut(b, kind.name, restarted)
				took := time.Since(start).Seconds()
				l, writes := ended(), (west.written(b, secrets)-before)/took
				b.Logf("%.0f s, %.2f writes a second: %.1000s", took, writes, l.text)
				b.ReportMetric(float64(l.Failed), "failed")
				b.ReportMetric(writes, "writes/s")
				if meshed && (l.Failed > 0 || writes > 1) {
					b.Error("want no call that fails, and a write a second at most")
				}
			}
		})
	}
}

// rolledOut waits until a deployment of shop has its newest pods, and the others are gone.
func (c *cluster) rolledOut(b *testing.B, name string, pods int) {
	b.Helper()
	c.kubectl(b, "-n", "shop", "rollout", "status", "deployment", name, "--timeout", "14m")
	eventually(b, "the old pods are gone", func() error {
		if n := strings.Count(c.kubectl(b, "-n", "shop", "get", "pods", "-l", "app="+name, "--no-headers"), "\n"); n != pods {
			time.Sleep(2 * time.Second) // asking costs what the pods need
			return fmt.Errorf("there are %d", n)
		}
		return nil
	})
}
