package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

var planeProfiles = flag.String("plane-profiles", "", "directory for the control plane's profiles in CoreApply and OnDemandScale")

// profile saves a profile of the control plane, if -plane-profiles is set. It may be called from any goroutine.
func (p *plane) profile(name, kind string, seconds uint32) {
	if *planeProfiles == "" {
		return
	}
	ctx, cancel := within(p.b)
	defer cancel()
	r, err := adminrpc.NewProfilerClient(p.cluster.Admin()).Profile(ctx, &adminrpc.ProfileRequest{Profile: kind, Seconds: seconds})
	if err == nil {
		err = os.WriteFile(filepath.Join(*planeProfiles, strings.ReplaceAll(p.b.Name()+"-"+name, "/", "-")+".gz"), r.GetGzip(), 0o600)
	}
	if err != nil {
		p.b.Errorf("profile %s: %v", name, err)
	}
}

// BenchmarkCoreApply compares two ways to change one endpoint that every proxy has: applying its WorkloadEntry with another
// weight, and a health report from its agent. They alternate in five rounds. The last row has ten times the objects.
func BenchmarkCoreApply(b *testing.B) {
	for _, row := range []struct {
		name     string
		services int
		onDemand bool
	}{{"all-hosts", *services, false}, {"on-demand", *services, true}, {"tenfold", 10 * *services, true}} {
		b.Run(row.name, func(b *testing.B) {
			before, figures, s := load(), figures{}, size{row.services, *pods}
			p := newPlane(b, "bench")
			p.fill(s.ops()...)
			p.found()
			ctx, cancel := context.WithTimeout(b.Context(), 4*wait)
			defer cancel()
			ids := identities(b, p, s, *sidecars)
			var f *fleet
			if row.onDemand {
				f = connectToTarget(ctx, p, s, ids)
			} else {
				f, _ = connect(b, p, s, ids)
			}
			quiet(b, ctx, p.cmd.Process.Pid)
			turn := 0
			apply := func() float64 {
				turn++
				time.Sleep(pause)
				return float64(f.reweigh(ctx, p, s, turn).Microseconds()) / 1000
			}
			var health, applied float64
			var ms []float64
			for range 5 {
				health += p.update(b, f, s, *changes, time.Minute).cpuMs / 5
				cpu := p.used()
				for range *changes {
					ms = append(ms, apply())
				}
				time.Sleep(pause)
				applied += float64((p.used() - cpu).Milliseconds()) / float64(*changes) / 5
			}
			figures.add("health CPU-ms", health)
			figures.add("apply CPU-ms", applied)
			figures.add("apply times-health", applied/health)
			figures.add("apply p50-ms", percentile(ms, 50))
			figures.report(b, before)

			done := make(chan struct{})
			go func() { p.profile("apply", "cpu", 15); close(done) }()
			for *planeProfiles != "" && !closed(done) {
				apply()
			}
			<-done
		})
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// connectToTarget connects sidecars that load the target and nine other hosts.
func connectToTarget(ctx context.Context, p *plane, s size, ids []*meshtest.Identity) *fleet {
	f := &fleet{b: p.b, news: newNews(len(ids))}
	for i, id := range ids {
		hosts := append(hostsFrom(1+i, usedHosts-1, s), string(target()))
		sidecar := meshtest.ProxyConfig{Identity: id, OnDemand: hosts, Keep: isTarget, Observe: f.news.observer(i)}
		proxy, err := connectOnDemand(ctx, p, sidecar)
		if err != nil {
			p.b.Fatal(err)
		}
		f.proxies = append(f.proxies, proxy)
	}
	return f
}

// reweigh gives the target's last instance another weight, and waits until every proxy has it.
func (f *fleet) reweigh(ctx context.Context, p *plane, s size, turn int) time.Duration {
	pod, all, start := podAt(0, s.pods-1), f.news.expect(), time.Now()
	p.cluster.Apply(fmt.Sprintf(`{apiVersion: networking.istio.io/v1, kind: WorkloadEntry,
metadata: {name: %s, namespace: %s, annotations: {%s: sidecar}},
spec: {address: 10.0.0.%d, weight: %d, labels: {app: %s}, serviceAccount: default, locality: bench/a}}`,
		pod.Name, pod.Namespace, config.AnnotationProxy, s.pods, 2+turn%2, serviceAt(0).Name))
	select {
	case <-all:
	case <-ctx.Done():
		f.b.Fatalf("the new weight did not reach every proxy: %v", context.Cause(ctx))
	}
	took := time.Since(start)
	f.news.check(f.b, s.pods)
	return took
}
