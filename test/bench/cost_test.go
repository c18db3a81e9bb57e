package bench

import (
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"isthmus.dev/isthmus/demo/call"
)

var costRounds = flag.Int("cost-rounds", 20, "rounds of BenchmarkRequestCost")

const (
	costConnections = 16
	reviewsPod      = "reviews-v1-1"
)

const noTelemetry = `
apiVersion: telemetry.istio.io/v1
kind: Telemetry
metadata: {name: quiet, namespace: shop}
spec:
  metrics:
  - overrides:
    - match: {metric: ALL_METRICS}
      disabled: true
  tracing:
  - disableSpanReporting: true
`

// proxyChain is a route from a client to reviews, and the processes on it.
type proxyChain struct {
	pod, host string // the client runs in east, on the node if pod is empty
	port      uint16
	replicas  int

	client, gateway, servers []int // Envoys
	agents                   []int
}

// requestCost is what one round measured. CPU times are microseconds per request.
type requestCost struct{ client, gateway, server, agents, perSecond float64 }

func (c requestCost) envoys() float64 { return c.client + c.gateway + c.server }

// BenchmarkRequestCost compares the demo's path from east to north with three static Envoys (static_test.go).
func BenchmarkRequestCost(b *testing.B) {
	d, _ := up(b)
	static := d.staticChain(b)
	b.Run("two-replicas", func(b *testing.B) { d.compare(b, d.meshChain(b, reviewsPod, "reviews-v2-1"), static) })
	// The static chain has one server, and so has the mesh from here on.
	isthmus(b, "", "--dir", d.dir, "demo", "fault", "kill", "north/reviews-v2-1/app")
	path := d.meshChain(b, reviewsPod)
	b.Run("default", func(b *testing.B) { d.compare(b, path, static) })
	for _, cluster := range []string{"east", "north"} {
		isthmus(b, noTelemetry, "--dir", d.dir, "--cluster", cluster, "apply", "-f", "-")
	}
	b.Run("no-telemetry", func(b *testing.B) { d.compare(b, path, static) })
}

func (d *demo) compare(b *testing.B, path, static proxyChain) {
	for _, c := range []proxyChain{path, static} {
		eventually(b, func() string { return c.unexpected(d.requests(b, "east", c.pod, c.load(200))) })
		d.round(b, c) // warms up
	}
	before, f := load(), figures{}
	for i := range *costRounds {
		var got, base requestCost
		if i%2 == 0 {
			got, base = d.round(b, path), d.round(b, static)
		} else {
			base, got = d.round(b, static), d.round(b, path)
		}
		f.add("CPU ratio", got.envoys()/base.envoys())
		f.add("requests/s ratio", got.perSecond/base.perSecond)
		f.add("agents us", got.agents)
		for name, c := range map[string]requestCost{"mesh": got, "static": base} {
			f.add(name+" client us", c.client)
			f.add(name+" gateway us", c.gateway)
			f.add(name+" server us", c.server)
			f.add(name+" requests/s", c.perSecond)
		}
	}
	f.reportQuartiles(b, before, "CPU ratio", "requests/s ratio")
}

func (c proxyChain) load(requests int) call.Config {
	return call.Config{
		Protocol: call.HTTP, Host: c.host, Port: c.port, Count: requests, Concurrency: costConnections,
		Headers: []call.Header{{Name: "Host", Value: "reviews" + domain + ":8080"}},
	}
}

// unexpected describes a result unless the chain's replicas served every request.
func (c proxyChain) unexpected(r call.Result) string {
	if r.Failed == 0 && r.ByCluster["north"] == r.Requests && len(r.ByInstance) == c.replicas {
		return ""
	}
	return fmt.Sprintf("requests to %s:%d: got statuses %v from %v, want 200 from %d replicas in north", c.host, c.port, r.ByCode, r.ByInstance, c.replicas)
}

func (d *demo) round(b *testing.B, c proxyChain) requestCost {
	return c.measure(b, func() call.Result {
		r := d.requests(b, "east", c.pod, c.load(2000))
		if why := c.unexpected(r); why != "" {
			b.Fatal(why)
		}
		return r
	})
}

func (c proxyChain) measure(b *testing.B, send func() call.Result) requestCost {
	groups := [][]int{c.client, c.gateway, c.servers, c.agents}
	read := func() (us [4]float64) {
		for i, pids := range groups {
			if len(pids) > 0 {
				us[i] = cpuTime(b, pids...)
			}
		}
		return us
	}
	start, r := read(), send()
	end, n := read(), float64(r.Requests)
	each := func(i int) float64 { return (end[i] - start[i]) / n }
	return requestCost{each(0), each(1), each(2), each(3), n / r.Seconds}
}

func (d *demo) meshChain(b *testing.B, servers ...string) proxyChain {
	c := proxyChain{pod: d.caller(b, "east"), host: "reviews" + domain, port: 8080, replicas: len(servers)}
	started := children(b)
	envoy := func(cluster, component string) []int {
		for _, co := range d.cluster(b, cluster).Components {
			if co.Name == component && len(started[co.PID]) == 1 {
				c.agents = append(c.agents, co.PID)
				return started[co.PID]
			}
		}
		b.Fatalf("no Envoy of %s/%s", cluster, component)
		return nil
	}
	c.client, c.gateway = envoy("east", c.pod+"/sidecar"), envoy("north", "gateway")
	for _, pod := range servers {
		c.servers = append(c.servers, envoy("north", pod+"/sidecar")...)
	}
	return c
}

// staticChain starts the baseline on the loopback interface of east's node. The demo starts its processes as it starts the mesh's.
func (d *demo) staticChain(b *testing.B) proxyChain {
	ports := chainPorts{client: 18081, gateway: 18082, server: 18083, app: 18084}
	client, server := staticSidecars(b, newStaticCerts(b), ports)
	listener, cluster := staticGateway(b, ports)
	d.start(b, "east", "", nil, null(b), null(b), reviewsCommand(b, ports.app)...)
	envoy := func(bootstrap object) (pids []int) {
		argv := envoyCommand(b, bootstrap)
		d.start(b, "east", "", nil, null(b), null(b), argv...)
		eventually(b, func() string {
			if pids = processesRunning(argv); len(pids) != 1 {
				return fmt.Sprintf("%d processes run %v", len(pids), argv)
			}
			return ""
		})
		return pids
	}
	return proxyChain{
		host: "127.0.0.1", port: uint16(ports.client), replicas: 1,
		client: envoy(client), gateway: envoy(staticBootstrap(nil, []any{listener}, []any{cluster})), servers: envoy(server),
	}
}

// processesRunning returns the host's PIDs for a command that runs in the demo's PID namespace.
func processesRunning(argv []string) (pids []int) {
	paths, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
	for _, path := range paths {
		if slices.Equal(strings.Split(strings.TrimSuffix(line(path), "\x00"), "\x00"), argv) {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			pids = append(pids, pid)
		}
	}
	return pids
}
