package bench

import (
	"context"
	"flag"
	"net"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

var (
	largeMesh  = flag.Int("large", 10_000, "services in the benchmarks of load on demand")
	largeFleet = flag.Int("fleet", 1000, "sidecars that connect there")
	largeUsed  = flag.Int("large-used", 10_000, "how many of those services the sidecars choose their hosts from")
	largePods  = flag.Int("large-pods", 1, "instances of each of those services")
)

// usedHosts is how many hosts a typical sidecar uses.
const usedHosts = 10

// hostsFrom returns the hosts of n services.
func hostsFrom(first, n int, s size) (hosts []string) {
	for i := range n {
		hosts = append(hosts, string(serviceAt((first+i)%s.services).LocalHost()))
	}
	return hosts
}

// connectOnDemand connects a simulated sidecar, and waits until it has its hosts.
func connectOnDemand(ctx context.Context, p *plane, config meshtest.ProxyConfig) (*meshtest.Proxy, error) {
	proxy, err := p.cluster.Connect(ctx, config)
	if err != nil {
		return nil, err
	}
	proxy.Report(true)
	_, err = proxy.Await(ctx, func(s xds.State) bool {
		for _, host := range config.OnDemand {
			if _, ok := s.Get(xds.RouteType, host+":8080"); !ok {
				return false
			}
		}
		return true
	})
	return proxy, err
}

// BenchmarkOnDemandBytes compares the xDS bytes to a new sidecar that uses ten hosts with those to one that gets every host. It
// then changes the endpoints of a host that the first does not use.
func BenchmarkOnDemandBytes(b *testing.B) {
	before, figures, s := load(), figures{}, size{*services, *pods}
	p := newPlane(b, "bench")
	p.fill(s.ops()...)
	p.found()
	ids := identities(b, p, s, 2)
	ctx, cancel := within(b)
	defer cancel()
	all, _ := connect(b, p, s, ids[:1])
	some, err := connectOnDemand(ctx, p, meshtest.ProxyConfig{Identity: ids[1], OnDemand: hostsFrom(1, usedHosts, s)})
	if err != nil {
		b.Fatal(err)
	}
	// The telemetry settings are the last response, even if there are none.
	if _, err := some.Await(ctx, func(xds.State) bool {
		return slices.ContainsFunc(some.Received().Responses, func(r xds.Response) bool { return r.TypeURL == xds.TelemetryType })
	}); err != nil {
		b.Fatal(err)
	}
	first := some.Received().Bytes
	figures.add("every-host kB", float64(all.bytes())/1000)
	figures.add("on-demand kB", float64(first)/1000)
	figures.add("change every-host-bytes", p.update(b, all, s, *changes, time.Minute).bytes)
	p.addService("unused")
	some.Synced()
	figures.add("change on-demand-bytes", float64(some.Received().Bytes-first))
	figures.report(b, before)
}

// BenchmarkOnDemandScale connects many simulated sidecars with ten hosts each to the control plane of a large mesh, and then
// measures the memory of a real one as its workload resolves hosts.
func BenchmarkOnDemandScale(b *testing.B) {
	before, figures, s := load(), figures{}, size{*largeMesh, *largePods}
	p := newPlane(b, "bench")
	p.fill(s.ops()...)
	p.found()
	ids := identities(b, p, s, *largeFleet)
	ctx, cancel := within(b)
	defer cancel()
	quiet(b, ctx, p.cmd.Process.Pid)
	idle, _ := resident(b, p.cmd.Process.Pid)
	figures.add("control-plane idle-RSS-MiB", idle)

	inUse := size{services: min(*largeUsed, s.services)}
	cpu, start, proxies := p.used(), time.Now(), make([]*meshtest.Proxy, len(ids))
	group, connecting := errgroup.WithContext(ctx)
	for i, id := range ids {
		group.Go(func() (err error) {
			config := meshtest.ProxyConfig{Identity: id, OnDemand: hostsFrom(i*usedHosts, usedHosts, inUse), Keep: func(string, string) bool { return false }}
			proxies[i], err = connectOnDemand(connecting, p, config)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		b.Fatal(err)
	}
	figures.add("connect s", time.Since(start).Seconds())
	quiet(b, ctx, p.cmd.Process.Pid)
	figures.add("connect CPU-s", (p.used() - cpu).Seconds())
	rss, peak := resident(b, p.cmd.Process.Pid)
	figures.add("control-plane RSS-MiB", rss)
	figures.add("control-plane RSS-peak-MiB", peak)
	p.profile("heap", "heap", 0)
	p.profile("goroutines", "goroutine.txt", 0)
	for _, proxy := range proxies {
		proxy.Close()
	}

	envoy := startEnvoy(b, ctx, p, podAt(s.services-1, 0))
	for _, step := range []struct {
		name  string
		hosts int
	}{{"none", 0}, {"10", usedHosts}, {"100", 100}} {
		resolveAll(b, ctx, hostsFrom(0, step.hosts, s))
		quiet(b, ctx, envoy)
		rss, _ := resident(b, envoy)
		figures.add("Envoy-"+step.name+" RSS-MiB", rss)
		rss, _ = resident(b, parentOf(b, envoy))
		figures.add("agent-"+step.name+" RSS-MiB", rss)
	}
	figures.report(b, before)
}

// resolveAll queries the DNS server of a sidecar that runs without a redirect.
func resolveAll(b *testing.B, ctx context.Context, hosts []string) {
	b.Helper()
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, dns.DefaultAddress)
	}}
	for _, host := range hosts {
		if _, err := resolver.LookupNetIP(ctx, "ip4", host+"."); err != nil {
			b.Fatal(err)
		}
	}
}

func parentOf(b *testing.B, pid int) int {
	b.Helper()
	for parent, all := range children(b) {
		for _, child := range all {
			if child == pid {
				return parent
			}
		}
	}
	b.Fatalf("process %d has no parent", pid)
	return 0
}
