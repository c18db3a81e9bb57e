package kubernetes

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/pmap"
	"isthmus.dev/isthmus/mesh"
)

// rootMaps is the part of the API server that holds the root CA ConfigMaps.
type rootMaps interface {
	PutRoot(ctx context.Context, namespace string, trust *mesh.Trust) error
	WatchRoots(ctx context.Context, listed func(), changed func(namespace string))
}

func (c *cluster) publishRoots(ctx context.Context) error {
	publishRoots(ctx, c.client, c.state, c.log)
	return nil
}

// publishRoots keeps the ConfigMap by which new sidecars verify this control plane in each namespace with sidecars, until ctx
// ends. It restores one that is edited or deleted, and retries failures each second.
func publishRoots(ctx context.Context, maps rootMaps, state platform.State, log *slog.Logger) {
	edits, listed := make(chan string, maxEdits), make(chan struct{}, 1)
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() {
		maps.WatchRoots(ctx, func() { listed <- struct{}{} }, func(namespace string) {
			select {
			case edits <- namespace:
			case <-ctx.Done():
			}
		})
	})
	seen, due, changed := &world.Snapshot{}, map[string]bool{}, state.Watch(ctx)
	for failing := false; ctx.Err() == nil; failing = len(due) > 0 {
		edited := map[string]bool{}
		if failing {
			backoff.Sleep(ctx, time.Second)
		} else {
			select {
			case <-changed:
			case <-listed:
				seen = &world.Snapshot{} // check all again: one may have been deleted before the watch began
			case namespace := <-edits:
				edited[namespace] = true
				backoff.Sleep(ctx, repairDelay)
			}
		}
		for len(edits) > 0 {
			edited[<-edits] = true
		}
		s := state.Snapshot()
		for _, namespace := range slices.Concat(rootsDue(seen, s), needingRoots(s, edited)) {
			due[namespace] = true
		}
		seen = s
		for namespace := range due {
			if err := maps.PutRoot(ctx, namespace, s.Trust); err == nil {
				delete(due, namespace)
			} else if !failing && ctx.Err() == nil {
				log.Warn("cannot write the root CA ConfigMap, so new sidecars in the namespace cannot verify the control plane", "namespace", namespace, "err", err)
			}
		}
	}
}

const (
	// repairDelay batches edits, and slows a conflict with a tool that keeps reverting the ConfigMap.
	repairDelay = 200 * time.Millisecond
	// maxEdits is how many edits make a batch.
	maxEdits = 1024
)

// needingRoots returns those of the namespaces that need the ConfigMap.
func needingRoots(s *world.Snapshot, namespaces map[string]bool) (out []string) {
	if len(namespaces) == 0 || !s.Ready || s.Trust == nil {
		return nil
	}
	if namespaces[mesh.SystemNamespace] {
		out = append(out, mesh.SystemNamespace)
	}
	for name, w := range s.Workloads.All() {
		if namespaces[name.Namespace] && !w.Bare && !w.Machine {
			out = append(out, name.Namespace)
		}
	}
	return out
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
