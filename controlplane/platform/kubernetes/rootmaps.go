package kubernetes

import (
	"bytes"
	"context"
	"encoding/pem"
	"log/slog"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// rootMaps is the part of the API server that holds the root CA ConfigMaps.
type rootMaps interface {
	PutRoot(ctx context.Context, namespace string, trust *mesh.Trust) error
	WatchRoots(ctx context.Context, listed func(), changed func(namespace string))
}

// repairDelay batches edits, and slows a conflict with a tool that keeps reverting the ConfigMap.
const repairDelay = 200 * time.Millisecond

// rootPublisher keeps the ConfigMap by which new sidecars verify this control plane in each namespace with sidecars.
// It restores one that is edited or deleted.
type rootPublisher struct {
	api     rootMaps
	state   platform.State
	monitor *reconcile.Monitor
	log     *slog.Logger
}

func (p rootPublisher) run(ctx context.Context) error {
	queue := reconcile.New(reconcile.Config{Name: "root-ca", Sync: p.sync, Monitor: p.monitor, Log: p.log})
	key := func(namespace string) reconcile.Key {
		return reconcile.Key{Kind: "ConfigMap", Namespace: namespace, Name: mesh.RootMap}
	}
	add := func(old, now *world.Snapshot) {
		for _, namespace := range rootsDue(old, now) {
			queue.Add(key(namespace))
		}
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() {
		listed := func() { add(&world.Snapshot{}, p.state.Snapshot()) } // one may have been deleted before the watch began
		p.api.WatchRoots(ctx, listed, func(namespace string) { queue.AddAfter(key(namespace), repairDelay) })
	})
	queue.Run(ctx, func() {
		seen := &world.Snapshot{}
		for range p.state.Watch(ctx) {
			s := p.state.Snapshot()
			add(seen, s)
			seen = s
		}
	})
	return nil
}

// sync writes one ConfigMap. Outside a federation, it deletes that of the system namespace and leaves the others.
func (p rootPublisher) sync(ctx context.Context, key reconcile.Key) error {
	s := p.state.Snapshot()
	if s.Ready && (key.Namespace == mesh.SystemNamespace || s.Trust != nil && hasSidecars(s, key.Namespace)) {
		return p.api.PutRoot(ctx, key.Namespace, s.Trust)
	}
	return nil
}

func hasSidecars(s *world.Snapshot, namespace string) bool {
	for name, w := range s.Workloads.All() {
		if name.Namespace == namespace && !w.Bare && !w.Machine {
			return true
		}
	}
	return false
}

// onlyAdmits reports whether two sets of anchors differ only in new members. A pod uses the ConfigMap to verify its own control
// plane, which then gives it the current anchors, so the older set serves it as well.
func onlyAdmits(old, now *mesh.Trust) bool {
	if old == nil || now == nil || old.Self != now.Self || old.Federation != now.Federation || !slices.Equal(old.Roots, now.Roots) {
		return false
	}
	own := func(t *mesh.Trust) []byte { // the anchors of this cluster's intermediate CAs follow those of the roots
		rest := t.AnchorPEM
		for range t.Roots {
			_, rest = pem.Decode(rest)
		}
		return rest
	}
	sameName := func(a, b mesh.Member) bool { return a.Name == b.Name }
	n := len(old.Members) // members are in the order of admission
	return len(now.Members) > n && slices.EqualFunc(old.Members, now.Members[:n], sameName) && bytes.Equal(own(old), own(now))
}

// rootsDue are the namespaces to be looked at after a change: all where the anchors are others, unless by a join, else those with a new sidecar, for a namespace
// may have been made anew. A state that is not complete says nothing: it looks like that of a cluster that is alone.
func rootsDue(old, now *world.Snapshot) (namespaces []string) {
	if !now.Ready {
		return nil
	}
	if !old.Ready || (old.Trust == nil) != (now.Trust == nil) || old.Trust != now.Trust && !bytes.Equal(old.Trust.AnchorPEM, now.Trust.AnchorPEM) {
		namespaces = []string{mesh.SystemNamespace}
		if !old.Ready || !onlyAdmits(old.Trust, now.Trust) {
			old = &world.Snapshot{}
		}
	}
	if now.Trust == nil {
		return namespaces
	}
	for name := range immutable.Diff(old.Workloads, now.Workloads) {
		if was, is := old.Workloads.At(name), now.Workloads.At(name); is != nil && !is.Bare && !is.Machine && (was == nil || was.UID != is.UID) {
			namespaces = append(namespaces, name.Namespace)
		}
	}
	return namespaces
}
