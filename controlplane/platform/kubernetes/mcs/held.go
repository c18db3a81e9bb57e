package mcs

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/quota"
)

// Some clients resolve a name once. A derived Service therefore outlasts its import, which gets the same IP if it returns.
// It has no endpoints meanwhile, so kube-proxy refuses connections.

// The annotations of such a Service: since when it is held, and in whose share.
const heldSince, heldFor = "isthmus.dev/held-since", "isthmus.dev/held-for"

// heldAt returns when a Service, which may be nil, lost its import, or zero.
func heldAt(s *corev1.Service) (since time.Time) {
	if s != nil {
		since, _ = time.Parse(time.RFC3339, s.Annotations[heldSince]) // an invalid time starts the hold again
	}
	return since
}

// hold keeps the derived Service of an import that is gone, and deletes it when the time is over. It removes the owner, so
// it must precede the deletion of the ServiceImport.
func (c *Controller) hold(ctx context.Context, name mesh.ServiceName) error {
	service := c.services.get(name.Derived())
	if service == nil {
		c.releaseClusterIP(name)
		return nil
	}
	since := heldAt(service)
	if since.IsZero() {
		since = time.Now()
	}
	left := allocate.Held - time.Since(since)
	if left <= 0 {
		err := c.services.remove(ctx, service)
		if err == nil {
			c.releaseClusterIP(name)
		}
		return err
	}
	c.queue.AddAfter(keyOf(name), left)
	c.ips.mu.Lock()
	holder := c.ips.held.Holder(name)
	if c.ips.held.Has(name) {
		c.ips.idle[name] = since
	}
	c.ips.mu.Unlock()
	_, err := c.services.update(ctx, service, func(s *corev1.Service) {
		s.OwnerReferences, s.Spec.Selector = nil, nil
		metav1.SetMetaDataAnnotation(&s.ObjectMeta, heldSince, since.UTC().Format(time.RFC3339))
		metav1.SetMetaDataAnnotation(&s.ObjectMeta, heldFor, string(holder))
	})
	return err
}

// reclaim deletes held Services, the oldest first, until one of the parties may take an IP. A member at its share gains
// nothing from the IPs of others, so those stay. It needs ips.mu.
func (c *Controller) reclaim(ctx context.Context, parties []quota.Party) bool {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	ips := &c.ips
	for _, name := range slices.SortedFunc(maps.Keys(ips.idle), func(a, b mesh.ServiceName) int { return ips.idle[a].Compare(ips.idle[b]) }) {
		holder, service := ips.held.Holder(name), c.services.get(name.Derived())
		ips.held.Release(name)
		helps := ips.held.Allows(parties...) || slices.Contains(parties, holder)
		if !helps || c.State.Snapshot().Imports.At(name) != nil || service != nil && c.services.remove(ctx, service) != nil {
			ips.held.Charge(name, holder)
			continue
		}
		c.lastIP.Delete(name)
		delete(ips.idle, name)
		if ips.held.Allows(parties...) {
			return true
		}
	}
	return false
}

// holderOf returns in whose share a derived Service is, as far as the object says.
func holderOf(s *corev1.Service) quota.Party {
	if party := s.Annotations[heldFor]; strings.HasPrefix(party, memberParty) {
		return quota.Party(party)
	}
	return quota.Administrator
}
