//go:build e2e

package replicas

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/test/kit/replicaset"
)

// faultRate is the requests per second under which faults happen.
const faultRate = 20

// beyondTimers is how many seconds a lasting fault is held: longer than the lease, a follower's wait for its leader (30 s)
// and the time for which a lost replica's workloads keep their health (45 s).
const beyondTimers = 50

func dialAdmin(tb testing.TB, r *replicaset.Replica) *grpc.ClientConn {
	tb.Helper()
	conn, err := control.DialAdmin(r.Admin())
	check(tb, err)
	tb.Cleanup(func() { _ = conn.Close() })
	return conn
}

func apply(ctx context.Context, conn *grpc.ClientConn, yaml string) error {
	response, err := adminrpc.NewConfigClient(conn).Apply(ctx, &adminpb.ApplyRequest{Files: []*adminpb.File{{Name: "-", Yaml: []byte(yaml)}}})
	if err == nil && !response.GetApplied() {
		return fmt.Errorf("apply was rejected: %v", response.GetFindings())
	}
	return err
}

// sendWrites sends requests that would change the registry, the catalogue, the federation document and the audit log.
// The function that it returns waits for them, and fails the test if one succeeded.
func sendWrites(t *testing.T, conn *grpc.ClientConn) (checkRejected func()) {
	federation := adminrpc.NewFederationClient(conn)
	var requests sync.WaitGroup
	for name, write := range map[string]func(context.Context) error{
		"apply": func(ctx context.Context) error { return apply(ctx, conn, exportYAML("stale")) },
		"cluster token create": func(ctx context.Context) error {
			_, err := federation.CreateToken(ctx, &adminpb.CreateTokenRequest{Cluster: "stale"})
			return err
		},
		"cluster grant": func(ctx context.Context) error {
			_, err := federation.GrantNamespaces(ctx, &adminpb.GrantNamespacesRequest{Cluster: "west", Namespaces: []string{"stale"}})
			return err
		},
		"trust rotate": func(ctx context.Context) error {
			_, err := adminrpc.NewTrustClient(conn).RotateRoot(ctx, &adminpb.RotateRootRequest{})
			return err
		},
	} {
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			if write(ctx) == nil {
				t.Errorf("%s succeeded on a leader that had been replaced", name)
			}
		})
	}
	t.Cleanup(requests.Wait)
	return requests.Wait
}

// TestSurvivesFrozenLeader thaws a leader that was replaced, while admin requests wait in its socket.
func TestSurvivesFrozenLeader(t *testing.T) {
	t.Parallel()
	for name, reachesEtcd := range map[string]bool{"thaws": true, "thaws without etcd": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFederation(t)
			within, outbound, inbound := f.startLoads(faultRate)
			old := f.east.set.Leader()
			conn := dialAdmin(t, old)
			check(t, apply(t.Context(), conn, exportYAML("before")))
			old.Freeze()

			f.east.isthmus("", "cluster", "grant", "west", "fresh")
			f.east.isthmus("", "cluster", "token", "create", "fresh")
			f.east.export("fresh")
			f.west.awaitService("fresh", f.east, 0)
			want := f.east.audit()

			checkRejected := sendWrites(t, conn)
			restore := func() {}
			if !reachesEtcd { // only its successor can tell it that it was replaced
				restore = partitionFromEtcd(t, old.Machine)
			}
			if old.Thaw(); !reachesEtcd {
				within.hold(beyondTimers, func() {})
			}
			if code := old.ExitCode(); code != 1 {
				t.Errorf("the replaced leader exited with code %d, want 1", code)
			}
			restore()
			checkRejected()
			if got := f.east.audit(); !slices.Equal(got, want) {
				t.Errorf("the audit log is %v after the thaw, want %v", got, want)
			}
			old.Start()
			f.east.set.AwaitServing()
			f.checkConsistent("after")
			f.west.awaitService("before", f.east, 0)
			f.west.awaitService("fresh", f.east, 0)
			for _, c := range []*cluster{f.east, f.west} {
				checkNoTrace(t, c, "stale")
			}
			finish(t, within, outbound, inbound)
		})
	}
}

// TestSurvivesLeaderCutOffFromEtcd has every proxy at a leader that cannot see its term end, but can reach them and the other cluster.
func TestSurvivesLeaderCutOffFromEtcd(t *testing.T) {
	t.Parallel()
	f := newFederation(t)
	within, outbound, inbound := f.startLoads(faultRate)
	old := f.east.set.Leader()
	var restores []func()
	for _, p := range f.east.proxies {
		for _, r := range f.east.set.Followers() {
			restores = append(restores, drop(t, p.machine, r.Machine.IP))
		}
	}
	f.east.eventually(func() error {
		if i := slices.IndexFunc(f.east.proxies, func(p *proxy) bool { return !p.connectedTo(old) }); i >= 0 {
			return fmt.Errorf("%s has not moved to the leader", f.east.proxies[i].Name)
		}
		return nil
	})
	f.east.awaitSynced()
	for _, restore := range restores {
		restore()
	}

	restore := partitionFromEtcd(t, old.Machine)
	if code := old.ExitCode(); code != 1 {
		t.Errorf("the replaced leader exited with code %d, want 1", code)
	}
	f.checkConsistent("during")
	within.hold(beyondTimers, func() {})
	restore()
	old.Start()
	f.east.set.AwaitServing()
	f.checkConsistent("after")
	finish(t, within, outbound, inbound)
}

// checkNoTrace checks that no service, granted namespace or rotation came from sendWrites.
func checkNoTrace(t *testing.T, c *cluster, name string) {
	t.Helper()
	var services struct{ Items []service }
	var members struct {
		Items []struct{ Namespaces []string }
	}
	c.decode(&services, "service", "list", "-n", namespace)
	c.decode(&members, "cluster", "list")
	if slices.ContainsFunc(services.Items, func(s service) bool { return s.Name == name }) {
		t.Errorf("%s has the service %s", c.name, name)
	}
	for _, m := range members.Items {
		if slices.Contains(m.Namespaces, name) {
			t.Errorf("%s has a grant of the namespace %s", c.name, name)
		}
	}
	if s := c.trust(); s.Phase != "idle" {
		t.Errorf("%s is in phase %s of a rotation", c.name, s.Phase)
	}
}

func TestSurvivesLossOfEtcdQuorum(t *testing.T) {
	t.Parallel()
	f := newFederation(t)
	within, outbound, inbound := f.startLoads(faultRate)
	set, leader := f.east.set, f.east.set.Leader()
	allServe := func() {
		for _, r := range set.Replicas {
			if !r.Serving() {
				t.Fatalf("%s does not accept proxies while etcd is degraded", r.Name)
			}
		}
	}

	first := set.Etcd.Leader()
	set.Etcd.Stop(first)
	conn := dialAdmin(t, leader)
	write := func(name string) error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		return apply(ctx, conn, exportYAML(name))
	}
	f.east.eventually(func() error { return write("two-members") })
	f.east.isthmus("", "cluster", "grant", "west", "two-members")
	f.checkConsistent("degraded")

	second := (first + 1) % 3
	set.Etcd.Stop(second)
	if write("one-member") == nil {
		t.Error("apply succeeded without a quorum")
	}
	within.hold(beyondTimers, allServe)
	f.east.awaitSynced()

	set.Etcd.Restart(first, second)
	f.east.eventually(func() error {
		for _, r := range set.Replicas {
			r.Start() // as systemd would, if the lease has expired
		}
		_, err := replicaset.CLI(t.Context(), bin, set.Leader().Admin(), exportYAML("three-members"), "apply", "-f", "-")
		return err
	})
	f.east.isthmus("", "cluster", "grant", "west", "three-members")
	set.AwaitServing()
	f.checkConsistent("recovered")
	f.west.awaitService("two-members", f.east, 0)
	f.west.awaitService("three-members", f.east, 0)
	finish(t, within, outbound, inbound)
}

func TestSurvivesFollowerCutOffFromLeader(t *testing.T) {
	t.Parallel()
	f := newFederation(t)
	within, outbound, inbound := f.startLoads(faultRate)
	leader, sidecar := f.east.set.Leader(), within.from
	follower := moveToFollower(f.east, sidecar)

	restore := partition(t, leader.Machine, follower.Machine)
	old := f.startRotation()
	f.east.eventually(func() error {
		s := f.east.trust() // read first: a sidecar that is still there afterwards was there at the time
		if !sidecar.connectedTo(follower) {
			return nil
		}
		if s.Phase != "distribute" {
			t.Fatalf("the rotation is in phase %s while %s is at a replica that lacks the new root", s.Phase, sidecar.Name)
		}
		return fmt.Errorf("%s is still connected to the replica that is cut off", sidecar.Name)
	})
	f.awaitRotation(old)
	if follower.Serving() {
		t.Error("the replica that is cut off accepts proxies")
	}
	f.east.awaitSynced()

	restore()
	f.east.set.AwaitServing()
	late := f.east.startWorkload("late", replicaset.Addresses(follower))
	late.awaitReaches(outbound.to)
	outbound.to.awaitReaches(late)
	f.checkConsistent("after")
	finish(t, within, outbound, inbound)
}

// moveToFollower moves all connections of a proxy to one follower, and returns it. Each connection chooses its own replica.
func moveToFollower(c *cluster, p *proxy) *replicaset.Replica {
	c.tb.Helper()
	follower := c.set.Followers()[0]
	others := slices.DeleteFunc(slices.Clone(c.set.Replicas), func(r *replicaset.Replica) bool { return r == follower })
	for _, r := range others {
		defer drop(c.tb, p.machine, r.Machine.IP)()
	}
	c.eventually(func() error {
		if !p.connectedTo(follower) || slices.ContainsFunc(others, p.connectedTo) {
			return fmt.Errorf("%s has the peers %v, want only %s among the replicas", p.Name, p.Peers(), follower.Name)
		}
		return nil
	})
	c.awaitSynced()
	// The health stream reopens after the xDS stream. Inspection shares its connection, so a response shows that the leader has it.
	c.eventually(func() error { return c.try(new(any), "proxy", "config", "bootstrap", p.instance+"."+p.namespace) })
	return follower
}
