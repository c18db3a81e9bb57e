package kubernetes

import (
	"context"
	"encoding/pem"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
)

func TestRootsDue(t *testing.T) {
	state := func(anchors, uid string) *world.Snapshot {
		name, s := mesh.WorkloadName{Namespace: "shop", Name: "db-0"}, &world.Snapshot{Ready: true}
		s.Workloads = s.Workloads.With(map[mesh.WorkloadName]*mesh.Workload{name: {Name: name, UID: uid}})
		if anchors != "" {
			s.Trust = &mesh.Trust{AnchorPEM: []byte(anchors)}
		}
		return s
	}
	federation := func(root byte, own string, members ...mesh.ClusterName) *world.Snapshot {
		anchor := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: fmt.Append(nil, root, members)})
		s := state(string(anchor)+own, "1")
		s.Trust.Roots = []mesh.RootID{{root}}
		for _, name := range members {
			s.Trust.Members = append(s.Trust.Members, mesh.Member{Name: name})
		}
		return s
	}
	two := federation(1, "own", "east", "west")
	all := []string{mesh.SystemNamespace, "shop"}
	for _, test := range []struct {
		why      string
		old, now *world.Snapshot
		want     []string
	}{
		{"a leader that starts does not take its cluster for alone", &world.Snapshot{}, &world.Snapshot{}, nil},
		{"it has started", &world.Snapshot{}, state("a", "1"), all},
		{"nothing that matters", state("a", "1"), state("a", "1"), nil},
		{"a pod is made anew, and perhaps its namespace", state("a", "1"), state("a", "2"), all[1:]},
		{"other anchors", state("a", "1"), state("b", "1"), all},
		{"a member joins", two, federation(1, "own", "east", "west", "north"), all[:1]},
		{"a member is evicted", two, federation(1, "own", "east"), all},
		{"one is evicted and two join", two, federation(1, "own", "east", "north", "south"), all},
		{"a join and another root CA", two, federation(2, "own", "east", "west", "north"), all},
		{"a join and another intermediate CA", two, federation(1, "other", "east", "west", "north"), all},
		{"the cluster has left", state("a", "1"), state("", "1"), all[:1]},
		{"it stays alone", state("", "1"), state("", "2"), nil},
	} {
		if got := rootsDue(test.old, test.now); !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", test.why, got, test.want)
		}
	}
}

// fakeRoots is a state that never changes, and an API server that records the ConfigMaps written.
type fakeRoots struct {
	platform.State
	snapshot *world.Snapshot
	deleted  chan string
	written  chan string
}

func (f fakeRoots) Snapshot() *world.Snapshot                 { return f.snapshot }
func (f fakeRoots) Watch(ctx context.Context) <-chan struct{} { return new(bell.Bell).Watch(ctx) }

func (f fakeRoots) PutRoot(_ context.Context, namespace string, _ *mesh.Trust) error {
	f.written <- namespace
	return nil
}

func (f fakeRoots) WatchRoots(_ context.Context, listed func(), changed func(string)) {
	listed()
	for namespace := range f.deleted {
		changed(namespace)
	}
}

func TestDeletedRootMapIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name, s := mesh.WorkloadName{Namespace: "shop", Name: "db-0"}, &world.Snapshot{Ready: true, Trust: &mesh.Trust{}}
		s.Workloads = s.Workloads.With(map[mesh.WorkloadName]*mesh.Workload{name: {Name: name}})
		f := fakeRoots{snapshot: s, deleted: make(chan string), written: make(chan string, 10)}
		defer close(f.deleted)
		go func() { _ = rootPublisher{api: f, state: f, log: slog.New(slog.DiscardHandler)}.run(t.Context()) }()
		written := func() (all []string) {
			for time.Sleep(time.Second); len(f.written) > 0; {
				all = append(all, <-f.written)
			}
			return all
		}
		written()
		for namespace, want := range map[string][]string{mesh.SystemNamespace: {mesh.SystemNamespace}, "shop": {"shop"}, "without-sidecars": nil} {
			f.deleted <- namespace
			if got := written(); !slices.Equal(got, want) {
				t.Errorf("deleted in %s: written in %q, want %q", namespace, got, want)
			}
		}
	})
}
