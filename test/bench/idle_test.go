package bench

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/call"
)

// BenchmarkIdleEndpoints measures what a client costs after one request to each of 30 endpoints in another cluster. The
// endpoints are 30 ports of one pod. CPU is that of both sidecars and the gateway, with their agents.
func BenchmarkIdleEndpoints(b *testing.B) {
	const (
		endpoints, firstPort = 30, 9000
		host                 = "wide" + domain
		window               = 20 * time.Second
		// settle is longer than the idle timeout between sidecars.
		settle = 40 * time.Second
	)
	d, _ := up(b)
	var ports []string
	for i := range endpoints {
		ports = append(ports, fmt.Sprintf("{name: http-%d, port: %d, targetPort: 8080}", i, firstPort+i))
	}
	isthmus(b, `{apiVersion: v1, kind: Service, metadata: {name: wide, namespace: shop},
  spec: {selector: {app: reviews, version: v1}, ports: [`+strings.Join(ports, ", ")+`]}}
---
{apiVersion: multicluster.x-k8s.io/v1alpha1, kind: ServiceExport, metadata: {name: wide, namespace: shop}}`,
		"--dir", d.dir, "--cluster", "north", "apply", "-f", "-")
	chain := d.meshChain(b, reviewsPod)
	proxies := slices.Concat(chain.client, chain.gateway, chain.servers, chain.agents)
	requestAll := func() (failed int) {
		for i := range uint16(endpoints) {
			failed += d.requests(b, "east", chain.pod, call.Config{Host: host, Port: firstPort + i, Count: 1, Concurrency: 1}).Failed
		}
		return failed
	}
	measure := func() (bytesPerSecond, millicores float64) {
		bytes, cpu, start := podBytes(b, chain.client[0]), cpuTime(b, proxies...), time.Now()
		time.Sleep(window)
		seconds := time.Since(start).Seconds()
		return (podBytes(b, chain.client[0]) - bytes) / seconds, (cpuTime(b, proxies...) - cpu) / 1000 / seconds
	}

	before := load()
	time.Sleep(settle) // the demo has sent requests of its own
	_, baseline := measure()
	eventually(b, func() string {
		if failed := requestAll(); failed > 0 {
			return fmt.Sprint(failed, " requests failed")
		}
		return ""
	})
	openBytes, openCPU := measure()
	time.Sleep(settle - window)
	idleBytes, idleCPU := measure()
	figures{
		"millicores without connections": {baseline},
		"B/s while open":                 {openBytes},
		"CPU ratio while open":           {openCPU / baseline},
		"B/s":                            {idleBytes},
		"CPU ratio":                      {idleCPU / baseline},
		"failed after the pause":         {float64(requestAll())},
	}.report(b, before)
}

// podBytes returns how many bytes the network namespace of a process has sent and received, apart from its loopback interface.
func podBytes(b *testing.B, pid int) (total float64) {
	const received, sent = 0, 8 // columns after the interface's name
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/dev", pid))
	if err != nil {
		b.Fatal(err)
	}
	for l := range strings.Lines(string(text)) {
		name, rest, _ := strings.Cut(l, ":")
		columns := strings.Fields(rest)
		if len(columns) <= sent || strings.TrimSpace(name) == "lo" {
			continue
		}
		for _, i := range []int{received, sent} {
			n, err := strconv.ParseFloat(columns[i], 64)
			if err != nil {
				b.Fatal(err)
			}
			total += n
		}
	}
	return total
}
