//go:build named

package checks

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"
)

// restarted is how many pods serve.
const restarted = 100

// paces are how many pods are replaced at a time: as many as the machine has processors, and Kubernetes' default, which is made for nodes that
// have their own.
var paces = []string{fmt.Sprint(runtime.NumCPU()), "25%"}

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
  strategy: {rollingUpdate: {maxSurge: PACE, maxUnavailable: PACE}}
  selector: {matchLabels: {app: FLEET}}
  template:
    metadata: {labels: {app: FLEET, isthmus.dev/inject: INJECT}}
    spec:
      containers:
      - {name: echo, image: "isthmus.local/echo:1", env: [{name: CLUSTER, value: CLUSTERNAME}], readinessProbe: {httpGet: {path: /, port: 8080}}}
---
apiVersion: v1
kind: Service
metadata: {name: FLEET, namespace: shop}
spec: {type: NodePort, selector: {app: FLEET}, ports: [{name: http, port: 80, targetPort: 8080}]}
`

// BenchmarkRestart restarts all pods of an exported service while another cluster calls it: no call may fail, and the state is written once a
// second at most. Its baseline is the same without sidecars, called at a node port.
func BenchmarkRestart(b *testing.B) {
	east, west := joined(b, false)
	for _, kind := range []struct{ name, inject string }{{"plain", "disabled"}, {"meshed", "enabled"}} {
		b.Run(kind.name, func(b *testing.B) {
			deploy := func(c *cluster, pods int, pace string) {
				c.apply(b, "shop", fleet, "FLEET", kind.name, "PODS", fmt.Sprint(pods), "INJECT", kind.inject, "PACE", pace)
				c.rolledOut(b, kind.name, pods)
			}
			deploy(east, 1, "1")
			deploy(west, restarted, "1")
			url := fmt.Sprintf("http://%s:%s/", west.Nodes[0].Link, west.kubectl(b, "-n", "shop", "get", "service", kind.name, "-o", "jsonpath={.spec.ports[0].nodePort}"))
			meshed := kind.inject == "enabled"
			if meshed {
				west.isthmus(b, "", "service", "export", kind.name, "-n", "shop")
				url = "http://" + kind.name + ".shop.svc.clusterset.local/"
			} else {
				defer west.kubectl(b, "-n", "shop", "delete", "deployment", kind.name, "--cascade=foreground")
			}
			time.Sleep(5 * time.Second) // the other cluster knows the name
			for _, pace := range paces {
				deploy(west, restarted, pace)
				b.Run(pace, func(b *testing.B) {
					for range b.N {
						if failed, writes := restartAll(b, east, west, kind.name, url); meshed && (failed > 0 || writes > 1) {
							b.Error("want no call that fails, and a write a second at most")
						}
					}
				})
			}
		})
	}
}

// restartAll restarts a deployment of shop while its namesake in another cluster calls it. Writes are those of Secrets, a second.
func restartAll(b *testing.B, from, to *cluster, name, url string) (failed int, writes float64) {
	const secrets = `resource="secrets"`
	ended, before, start := from.load(b, name, "GET", url, rps), to.written(b, secrets), time.Now()
	to.kubectl(b, "-n", "shop", "rollout", "restart", "deployment", name)
	to.rolledOut(b, name, restarted)
	took := time.Since(start).Seconds()
	l, writes := ended(), (to.written(b, secrets)-before)/took
	b.Logf("%.0f s, %.2f writes a second: %.1000s", took, writes, l.text)
	b.ReportMetric(float64(l.Failed), "failed")
	b.ReportMetric(writes, "writes/s")
	return l.Failed, writes
}

// joined are two clusters of two nodes in a lab of their own, and in one federation. West is reached by a load balancer, or at node ports.
func joined(b *testing.B, nodePorts bool) (east, west *cluster) {
	all := ownLab(b, "bench", "--clusters", "2", "--nodes", "2", "--overlap")
	east, west = all[0], all[1]
	east.isthmus(b, "", append([]string{"install", "--cluster", "east", "--federation", "mesh.example.com"}, images...)...)
	join := []string{"cluster", "join", "--token", "-"}
	if nodePorts {
		west.isthmus(b, "", append([]string{"install", "--gateway-type", "nodeport"}, images...)...)
		join = append(join, west.gateways(b)...)
	} else {
		west.isthmus(b, "", append([]string{"install"}, images...)...)
	}
	west.isthmus(b, east.isthmus(b, "", "cluster", "token", "create", "west", "--namespaces", "shop"), join...)
	return east, west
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
