package kubernetes

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/internal/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/pmap"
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

// rootsDue are the namespaces to be looked at after a change: all where the anchors are others, else those with a new sidecar, for a namespace
// may have been made anew. A state that is not complete says nothing: it looks like that of a cluster that is alone, whose pods get no sidecars.
func rootsDue(old, now *world.Snapshot) (namespaces []string) {
	if !now.Ready {
		return nil
	}
	if !old.Ready || (old.Trust == nil) != (now.Trust == nil) || old.Trust != now.Trust && !bytes.Equal(old.Trust.AnchorPEM, now.Trust.AnchorPEM) {
		old, namespaces = &world.Snapshot{}, []string{mesh.SystemNamespace}
	}
	if now.Trust == nil {
		return namespaces
	}
	for name := range pmap.Diff(old.Workloads, now.Workloads) {
		if was, is := old.Workloads.At(name), now.Workloads.At(name); is != nil && !is.Bare && !is.Machine && (was == nil || was.UID != is.UID) {
			namespaces = append(namespaces, name.Namespace)
		}
	}
	return namespaces
}
