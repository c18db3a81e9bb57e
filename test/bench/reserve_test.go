package bench

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds/hostload"
)

var (
	reserveServices = flag.Int("reserve-services", 2000, "services in the benchmarks of the reserve")
	reservePeriod   = flag.Duration("reserve-period", 280*time.Second, "duration of the churn; the default includes one renewal")
)

// BenchmarkReserveCPU runs two equal clusters at the same time under the same churn, so that other load affects both alike.
// Only the sidecars of one keep a reserve. They report their health but no telemetry, which would cost far more than the churn.
func BenchmarkReserveCPU(b *testing.B) {
	before, figures, s := load(), figures{}, size{*reserveServices, 1}
	planes, proxies := map[string]*plane{}, map[string]*meshtest.Proxy{}
	for name, keys := range map[string][]string{"without": nil, "with": {hostload.ReserveKey}} {
		p := newPlane(b, "bench")
		p.fill(s.ops()...)
		p.found()
		ids, cpu := identities(b, p, s, *largeFleet), p.used()
		for i, id := range ids {
			proxy, err := p.cluster.Connect(b.Context(), meshtest.ProxyConfig{
				Identity: id, OnDemand: append(hostsFrom(i*usedHosts, usedHosts, s), keys...), Keep: func(string, string) bool { return false },
			})
			if err != nil {
				b.Fatal(err)
			}
			proxy.Report(true)
			planes[name], proxies[name] = p, proxy
		}
		time.Sleep(15 * time.Second) // the reserves follow the first configuration
		figures.add(name+" connect-CPU-s", (p.used() - cpu).Seconds())
	}
	cpu, sent := map[string]time.Duration{}, map[string]float64{}
	for name, p := range planes {
		cpu[name], sent[name] = p.used(), float64(proxies[name].Received().Bytes)
	}
	moved := 0
	for start := time.Now(); time.Since(start) < *reservePeriod; moved++ {
		next := time.After(changeEvery)
		for _, p := range planes {
			p.cluster.Apply(movedPod(moved))
		}
		<-next
	}
	figures.add("changed pods", float64(moved))
	for name, p := range planes {
		rss, _ := resident(b, p.cmd.Process.Pid)
		figures.add(name+" steady-CPU-s", (p.used() - cpu[name]).Seconds())
		figures.add(name+" kB/sidecar", (float64(proxies[name].Received().Bytes)-sent[name])/1000)
		figures.add(name+" RSS-MiB", rss)
	}
	figures.report(b, before)
}

// movedPod gives a ready pod a new address. A new pod has not reported its health, and would change no endpoints.
func movedPod(n int) string {
	service := serviceAt(n % *largeFleet)
	return fmt.Sprintf(`{apiVersion: networking.istio.io/v1, kind: WorkloadEntry,
  metadata: {name: %[1]s-0, namespace: %s, annotations: {%s: sidecar}},
  spec: {address: 10.100.%d.%d, labels: {app: %[1]s}, serviceAccount: default, locality: bench/a}}`,
		service.Name, service.Namespace, config.AnnotationProxy, n/256, n%256)
}

// BenchmarkReserveMemory measures a real agent with a reserve, and in a cluster that is too large for one.
func BenchmarkReserveMemory(b *testing.B) {
	for name, s := range map[string]size{"with": {*reserveServices, 3}, "without": {hostload.MaxReserveHosts + 1, 1}} {
		b.Run(name, func(b *testing.B) {
			before, figures, p := load(), figures{}, newPlane(b, "bench")
			p.fill(s.ops()...)
			p.found()
			ctx, cancel := within(b)
			defer cancel()
			agent := parentOf(b, startEnvoy(b, ctx, p, podAt(0, 0)))
			time.Sleep(20 * time.Second) // an idle agent returns its free memory
			figures.add("agent anonymous-MiB", anonymousMiB(b, agent))
			figures.add("agent live-heap-MiB", liveHeapMiB(b, filepath.Join(p.run, "proxy", podAt(0, 0).Name, "agent.sock")))
			files, _ := filepath.Glob(filepath.Join(p.dir, "..", "*", "proxy", "xds.*")) // the pattern is valid
			cached := 0.0
			for _, file := range files {
				if info, err := os.Stat(file); err == nil {
					cached += float64(info.Size()) / (1 << 20)
				}
			}
			figures.add("cache MiB", cached)
			figures.report(b, before)
		})
	}
}

// anonymousMiB is the resident memory of a process without the pages of its binary, which sidecars share.
func anonymousMiB(b *testing.B, pid int) (mib float64) {
	b.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err == nil {
		_, value, _ := strings.Cut(string(status), "RssAnon:")
		_, err = fmt.Sscan(value, &mib)
	}
	if err != nil {
		b.Fatal(err)
	}
	return mib / 1024
}

// liveHeapMiB reads an agent's heap profile twice, because only the second collection empties its pools.
func liveHeapMiB(b *testing.B, socket string) float64 {
	b.Helper()
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) }
	client, size := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}, 0.0
	for range 2 {
		response, err := client.Get("http://agent/debug/pprof/heap?debug=1")
		if err != nil {
			b.Fatal(err)
		}
		text, _ := io.ReadAll(response.Body) // the value is near the end
		_ = response.Body.Close()
		_, value, _ := strings.Cut(string(text), "# HeapAlloc =")
		if _, err := fmt.Sscan(value, &size); err != nil {
			b.Fatal(err)
		}
	}
	return size / (1 << 20)
}
