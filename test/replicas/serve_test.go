package replicas

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/test/internal/replicaset"
	"isthmus.dev/isthmus/test/meshtest"
	"isthmus.dev/isthmus/xds"
)

// TestReplicasActAsOneControlPlane pins a sidecar to each replica, and then stops the leader.
func TestReplicasActAsOneControlPlane(t *testing.T) {
	f := newFederation(t)
	east, leader, followers := f.east, f.east.set.Leader(), f.east.set.Followers()
	atLeader := east.startWorkload("at-leader", replicaset.Addresses(leader))
	a, b := east.startWorkload("a", replicaset.Addresses(followers[0])), east.startWorkload("b", replicaset.Addresses(followers[1]))
	remote := f.west.startWorkload("remote")
	sidecars := []*proxy{atLeader, a, b}
	loads := []*load{atLeader.startLoad(a, 10), a.startLoad(b, 10), b.startLoad(remote, 10), remote.startLoad(a, 10)}
	east.awaitSynced()
	checkOneView(t, east, sidecars)
	checkSameBytes(t, east)

	// The simulated proxy dials a link, so that it moves to a follower when the leader stops.
	link := filepath.Join(replicaset.ShortDir(t), "run")
	check(t, os.Symlink(leader.Run, link))
	mover := meshtest.Attach(t, "east", link).Proxy(namespace, "mover")
	before := mover.Synced()
	check(t, os.Remove(link))
	check(t, os.Symlink(followers[0].Run, link))
	connections := a.Peers()
	leader.Stop()
	east.set.Leader()
	east.awaitService("remote", f.west, 1)
	mover.Synced()
	if got := mover.Received(); got.Stream < 2 || len(got.Resources()) > 0 {
		t.Errorf("stream %d of a proxy that moved received %v, want a new stream and nothing; changes: %s", got.Stream, got.Resources(), cmp.Diff(bodies(before), bodies(mover.State())))
	}
	if !a.connectedTo(followers[0]) || !b.connectedTo(followers[1]) {
		t.Errorf("a follower lost its sidecar; a had the peers %v and has %v, b has %v", connections, a.Peers(), b.Peers())
	}

	leader.Start()
	east.set.AwaitServing()
	f.checkConsistent("new")
	mover.Wait("the new import", func(s xds.State) bool {
		return slices.ContainsFunc(slices.Collect(s.All(xds.ClusterType)), func(r xds.Resource) bool { return bytes.Contains([]byte(r.Name), []byte("new-west")) })
	})
	checkOneView(t, east, sidecars)
	finish(t, loads...)
}

// checkOneView checks that the leader reports on sidecars, whichever replica serves them. Each must be sending requests.
func checkOneView(t *testing.T, c *cluster, sidecars []*proxy) {
	t.Helper()
	for _, p := range sidecars {
		name := p.instance + "." + namespace
		if out := c.isthmus("", "proxy", "config", "cluster", name, "-o", "json"); !bytes.Contains(out, []byte("svc.clusterset.local")) {
			t.Errorf("proxy config cluster %s lists no service: %s", name, out)
		}
		var request struct {
			SeenBy string
			Source struct{ Workload string }
		}
		if c.decode(&request, "tap", "--from", name, "--count", "1"); request.Source.Workload != p.instance {
			t.Errorf("tap --from %s shows %+v", name, request)
		}
	}
	c.eventually(func() error {
		var edges struct {
			Items []struct {
				Source   struct{ Cluster, Workload string }
				Requests int
			}
		}
		var stats struct {
			Items []struct {
				Name     string
				Requests int
			}
		}
		c.decode(&edges, "edges", "-n", namespace)
		c.decode(&stats, "stat", "service", "-n", namespace)
		sent, received := map[string]int{}, map[string]int{}
		for _, e := range edges.Items {
			sent[e.Source.Workload] += e.Requests
		}
		for _, s := range stats.Items {
			received[s.Name] += s.Requests
		}
		if slices.ContainsFunc(sidecars, func(p *proxy) bool { return sent[p.instance] == 0 }) || received["a"] == 0 || received["b"] == 0 {
			return fmt.Errorf("edges counts requests from %v, and stat counts requests to %v", sent, received)
		}
		return nil
	})
}

// checkSameBytes connects one simulated sidecar to each replica in turn, and compares what it receives.
func checkSameBytes(t *testing.T, c *cluster) {
	t.Helper()
	leader := meshtest.Attach(t, "east", c.set.Leader().Run)
	identity, err := leader.Identity(t.Context(), namespace, "twin")
	check(t, err)
	first, err := leader.Connect(t.Context(), meshtest.ProxyConfig{Identity: identity})
	check(t, err)
	first.Synced()
	want := bodies(first.Wait("the DNS names", func(s xds.State) bool { return s.Len(xds.NameTableType) > 0 }))
	first.Close()
	for _, r := range c.set.Followers() {
		p, err := meshtest.Attach(t, "east", r.Run).Connect(t.Context(), meshtest.ProxyConfig{Identity: identity})
		check(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), meshtest.Patience)
		if _, err := p.Await(ctx, func(s xds.State) bool { return cmp.Equal(bodies(s), want) }); err != nil {
			t.Errorf("%s differs from the leader (-leader +follower):\n%s", r.Name, cmp.Diff(want, bodies(p.State())))
		}
		cancel()
		p.Close()
	}
}

// bodies returns the encoded resources by type and name.
func bodies(s xds.State) map[string]string {
	all := map[string]string{}
	for _, kind := range s.Types() {
		for r := range s.All(kind) {
			all[kind+" "+r.Name] = string(r.Body.GetValue())
		}
	}
	return all
}
