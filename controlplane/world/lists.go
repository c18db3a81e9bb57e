package world

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// listChanges are a fold's changes to the sorted lists of a snapshot. Each list is copied once, when the fold finishes, so that
// adding many objects to one namespace, host or Gateway is not quadratic.
type listChanges struct {
	access   changes[string, mesh.ObjectName, rule.Access]
	reports  changes[string, mesh.ObjectName, rule.Telemetry]
	scopes   changes[string, mesh.ObjectName, rule.Scope]
	routes   changes[mesh.ObjectName, mesh.ObjectName, rule.Gated]
	entries  changes[string, objectAt, mesh.Service]
	traffic  changes[mesh.Host, objectAt, rule.Traffic]
	policies changes[mesh.Host, objectAt, rule.Policy]
}

// objectAt is the part of an object that is about one host.
type objectAt struct {
	object mesh.ObjectName
	host   mesh.Host
}

// changes has the new elements of some lists, by list and by key. A nil element is removed.
type changes[List, Key comparable, T any] map[List]map[Key]*T

func (c *changes[List, Key, T]) set(list List, key Key, element *T) {
	if *c == nil {
		*c = changes[List, Key, T]{}
	}
	if (*c)[list] == nil {
		(*c)[list] = map[Key]*T{}
	}
	(*c)[list][key] = element
}

// joinLists applies the changes to the lists.
func (f *folding) joinLists() {
	for namespace, of := range f.lists.access {
		old, _ := f.access.Get(namespace)
		putOrDrop(f.access, namespace, old.WithAll(of))
	}
	for namespace, of := range f.lists.reports {
		old, _ := f.reports.Get(namespace)
		putOrDrop(f.reports, namespace, old.WithAll(of))
	}
	if f.lists.scopes != nil {
		f.state.Scopes = f.state.Scopes.WithAll(f.lists.scopes)
	}
	for gateway, of := range f.lists.routes {
		f.front(gateway, func(front *rule.Front) {
			front.Routes = immutable.ApplySorted(front.Routes, of, func(g *rule.Gated) mesh.ObjectName { return g.Object },
				func(a, b *rule.Gated) int { return compareObjects(a.Object, b.Object) })
		})
	}
	for claim, of := range f.lists.entries {
		f.joinClaim(claim, of)
	}
	for host, of := range f.lists.traffic { // the policies have changes for the same hosts
		old, _ := f.rules.Get(host)
		old = cmp.Or(old, &rule.Set{})
		next := &rule.Set{Traffic: rewritten(old.Traffic, of, (*rule.Traffic).Claim), Policies: rewritten(old.Policies, f.lists.policies[host], (*rule.Policy).Claim)}
		if next.MergeAttached(); next.Empty() {
			next = nil
		}
		putOrDrop(f.rules, host, next)
	}
}

func putOrDrop[K comparable, V any](edit *immutable.Edit[K, V], key K, value *V) {
	if value == nil {
		edit.Drop(key)
	} else {
		edit.Put(key, value)
	}
}

func entryKey(s *mesh.Service) objectAt { return objectAt{s.Outside.Object, mesh.Host(s.Name.Name)} }

// joinClaim changes which ServiceEntries claim a host or an address, and has all of their hosts joined again.
func (f *folding) joinClaim(claim string, of map[objectAt]*mesh.Service) {
	var had []*mesh.Service
	if known, ok := f.entries.Get(claim); ok {
		had = *known
	}
	next := immutable.ApplySorted(had, of, entryKey, olderEntry)
	for _, s := range slices.Concat(had, next) {
		f.redefined[s.Name] = true
	}
	if next == nil {
		f.entries.Drop(claim)
	} else {
		f.entries.Put(claim, &next)
	}
}

// rewritten returns a host's rules with some changed, ordered by claim and then by the name that they are written for.
func rewritten[R any](list []rule.Written[R], of map[objectAt]*R, claim func(*R) mesh.Claim) []rule.Written[R] {
	var add []rule.Written[R]
	for at, r := range of {
		if r != nil {
			add = append(add, rule.Written[R]{Under: at.host, Rule: r})
		}
	}
	changed := func(w rule.Written[R]) bool { _, ok := of[objectAt{claim(w.Rule).Object, w.Under}]; return ok }
	return immutable.ReplaceSorted(list, changed, add, func(a, b rule.Written[R]) int {
		return cmp.Or(mesh.CompareClaims("", claim(a.Rule), claim(b.Rule)), cmp.Compare(a.Under, b.Under))
	})
}
