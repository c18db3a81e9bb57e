package bench

import (
	"bytes"
	"compress/gzip"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/meshtest/crowd"
)

var (
	hubIdle     = flag.Duration("hub-idle", time.Minute, "how long BenchmarkFederationHub measures the idle hub")
	hubServices = flag.Int("hub-member-services", 10, "services that each member exports there")
	hubSharing  = flag.Int("hub-exporters", 16, "members that export the host which the sidecar loads there")
	hubProfiles = flag.String("hub-profiles", "", "directory for Go profiles of the idle hub and of a join")
)

// hubBench is one control plane and its sidecar, among light members that all import from it.
type hubBench struct {
	*plane
	crowd        *crowd.Crowd
	envoy, agent int
	figures      figures
}

// BenchmarkFederationHub measures a real control plane that is the authority and exports ten services to every member, with one
// real sidecar. The other members are light (test/kit/meshtest/crowd), with real TLS. -members includes the hub and the last to join.
//
//	hub-added-RSS-MiB   the idle hub's RSS, less its RSS without other members; the goal at 1,000 members is 120
//	hub-idle-CPU-%      of one core; the goal is 5
//	Envoy-idle-RSS-MiB  a sidecar that calls nothing; the goal is 72
//	Envoy-loaded-RSS-MiB  the same after it has loaded a host with -hub-exporters exporters
//	join-hub-CPU-ms, join-sidecar-CPU-ms  for one join, until every member has the document, less the idle CPU
func BenchmarkFederationHub(b *testing.B) {
	if *members < 3 || *members > 1000 {
		b.Fatalf("-members is %d, want 3 to 1000", *members)
	}
	b.Setenv("GOGC", "") // the programs choose their own
	before, h := load(), &hubBench{plane: newPlane(b, "hub"), figures: figures{"members": {float64(*members)}}}
	ctx, cancel := context.WithTimeout(b.Context(), 3*wait)
	defer cancel()
	h.fill(size{10, 2}.exports()...)
	h.found()
	h.envoy = startEnvoy(b, ctx, h.plane, mesh.WorkloadName{Namespace: "ns0", Name: "export0-0"})
	h.agent = parentOf(b, h.envoy)
	alone := h.memory("hub-alone", h.cmd.Process.Pid)
	h.memory("Envoy-alone", h.envoy)

	h.stop()
	h.crowd = crowd.New(b, crowd.Config{Dir: h.dir, Members: *members - 2, Services: *hubServices, Importing: true, Sharing: *hubSharing})
	h.start()
	h.cluster.Ready()
	begun := time.Now()
	h.converge(ctx)
	h.figures.add("connected s", time.Since(begun).Seconds())
	h.settle(ctx)

	hub, sidecar := h.cpu()
	time.Sleep(*hubIdle)
	hubAfter, sidecarAfter := h.cpu()
	idleHub, idleSidecar := (hubAfter-hub)/hubIdle.Seconds(), (sidecarAfter-sidecar)/hubIdle.Seconds()
	h.figures.add("hub-idle CPU-%", idleHub/10)
	h.figures.add("hub-added RSS-MiB", h.memory("hub-idle", h.cmd.Process.Pid)-alone)
	h.memory("Envoy-idle", h.envoy)
	h.memory("agent-idle", h.agent)
	h.profile(ctx, "idle", "cpu", "heap", "allocs", "goroutine")

	h.join(ctx, idleHub, idleSidecar)
	if *hubSharing > 0 {
		resolveAll(b, ctx, []string{string(crowd.Shared.ClusterSetHost())})
		time.Sleep(5 * time.Second) // a DNS response does not wait long for a slow load
		quiet(b, ctx, h.envoy)
		h.memory("Envoy-loaded", h.envoy)
	}
	h.figures.report(b, before)
}

func (h *hubBench) memory(name string, pid int) float64 {
	rss, _ := resident(h.b, pid)
	h.figures.add(name+" RSS-MiB", rss)
	return rss
}

// cpu returns the CPU time so far, in milliseconds.
func (h *hubBench) cpu() (hub, sidecar float64) {
	return cpuTime(h.b, h.cmd.Process.Pid) / 1000, cpuTime(h.b, h.envoy, h.agent) / 1000
}

// converge waits until every member is up to date with the hub, and the hub has every member's services.
func (h *hubBench) converge(ctx context.Context) {
	want, exporters := len(h.crowd.Members()), map[string]bool{}
	for {
		if h.crowd.Current() == want {
			list, err := h.cluster.Mesh().ListServices(ctx, &adminpb.ListServicesRequest{})
			if err != nil {
				h.b.Fatal(err)
			}
			for _, s := range list.GetServices() {
				if s.GetNamespace() == crowd.Namespace && len(s.GetClusters()) == 1 {
					exporters[s.GetClusters()[0].GetName()] = true
				}
			}
			if len(exporters) == want {
				return
			}
		}
		if time.Sleep(3 * time.Second); ctx.Err() != nil {
			h.b.Fatalf("of %d members, %d are up to date, and the hub has the services of %d", want, h.crowd.Current(), len(exporters))
		}
	}
}

// settle waits until the hub's CPU use stops falling.
func (h *hubBench) settle(ctx context.Context) {
	const period = 10 * time.Second
	for last := period; ctx.Err() == nil; {
		was := h.used()
		time.Sleep(period)
		now := h.used() - was
		if now >= last*4/5 {
			return
		}
		last = now
	}
}

// join measures one join. The idle rates are in milliseconds of CPU per second.
func (h *hubBench) join(ctx context.Context, idleHub, idleSidecar float64) {
	profiled := make(chan struct{})
	go func() {
		defer close(profiled)
		h.profile(ctx, "join", "cpu")
	}()
	defer func() { <-profiled }()
	hub, sidecar := h.cpu()
	begun := time.Now()
	if err := h.crowd.Join(ctx, h.cluster.Token); err != nil {
		h.b.Fatal(err)
	}
	for h.crowd.Current() < *members-1 {
		if time.Sleep(100 * time.Millisecond); ctx.Err() != nil {
			h.b.Fatalf("%d of %d members have the new document", h.crowd.Current(), *members-1)
		}
	}
	time.Sleep(5 * time.Second) // for the new member's services, and for the sidecar
	hubAfter, sidecarAfter := h.cpu()
	took := time.Since(begun).Seconds()
	h.figures.add("join-hub CPU-ms", hubAfter-hub-took*idleHub)
	h.figures.add("join-sidecar CPU-ms", sidecarAfter-sidecar-took*idleSidecar)
	h.converge(ctx)
}

// profile writes profiles of the hub, if -hub-profiles is set.
func (h *hubBench) profile(ctx context.Context, phase string, names ...string) {
	if *hubProfiles == "" {
		return
	}
	for _, name := range names {
		if err := h.writeProfile(ctx, name, filepath.Join(*hubProfiles, fmt.Sprintf("%s-%s.pprof", phase, name))); err != nil {
			h.b.Errorf("%s profile: %v", name, err)
		}
	}
}

func (h *hubBench) writeProfile(ctx context.Context, name, path string) error {
	request := &adminrpc.ProfileRequest{Profile: name, Seconds: 20}
	response, err := adminrpc.NewProfilerClient(h.cluster.Admin()).Profile(ctx, request)
	if err != nil {
		return err
	}
	unpacked, err := gzip.NewReader(bytes.NewReader(response.GetGzip()))
	if err != nil {
		return err
	}
	data, err := io.ReadAll(unpacked)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o600)
}
