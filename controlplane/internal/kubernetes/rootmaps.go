package kubernetes

import (
	"bytes"
	"context"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/pmap"
	"isthmus.dev/isthmus/mesh"
)

// publishRoots has each namespace with sidecars say by whom a new one knows this control plane, until ctx ends. What fails is tried again
// each second.
func (c *cluster) publishRoots(ctx context.Context) error {
	seen, due, changed := &world.Snapshot{}, map[string]bool{}, c.state.Watch(ctx)
	for failing := false; ctx.Err() == nil; failing = len(due) > 0 {
		if failing {
			backoff.Sleep(ctx, time.Second)
		} else {
			<-changed
		}
		s := c.state.Snapshot()
		for _, namespace := range rootsDue(seen, s) {
			due[namespace] = true
		}
		seen = s
		for namespace := range due {
			if err := c.client.PutRoot(ctx, namespace, s.Trust); err == nil {
				delete(due, namespace)
			} else if !failing && ctx.Err() == nil {
				c.log.Warn("cannot write the root CA ConfigMap, so new sidecars in the namespace cannot verify the control plane", "namespace", namespace, "err", err)
			}
		}
	}
	return nil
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
		if was, is := old.Workloads.At(name), now.Workloads.At(name); is != nil && !is.Bare && (was == nil || was.UID != is.UID) {
			namespaces = append(namespaces, name.Namespace)
		}
	}
	return namespaces
}
