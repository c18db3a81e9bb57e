package analyze

import (
	"maps"
	"slices"
	"strconv"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

type label struct{ key, value string }

// selectorKey is equal for equal selectors.
func selectorKey(selector map[string]string) string {
	var b []byte
	for _, key := range slices.Sorted(maps.Keys(selector)) {
		b = strconv.AppendQuote(strconv.AppendQuote(b, key), selector[key])
	}
	return string(b)
}

// selectorIndex finds the items whose selector matches some labels, without looking at every selector. Items keep the order in
// which they were added.
type selectorIndex[T any] struct {
	items  []T
	groups map[string]*selectorGroup // by selectorKey
	// under files each group under one of its labels. The zero label is for groups that require no label to be present.
	under map[label][]*selectorGroup
}

// selectorGroup has the items with one selector.
type selectorGroup struct {
	selector map[string]string
	members  []int // indexes of items, ascending
}

func (x *selectorIndex[T]) add(item T, selector map[string]string) {
	if x.groups == nil {
		x.groups, x.under = map[string]*selectorGroup{}, map[label][]*selectorGroup{}
	}
	key := selectorKey(selector)
	g := x.groups[key]
	if g == nil {
		g = &selectorGroup{selector: selector}
		var rarest label
		for k, v := range selector {
			if l := (label{k, v}); v != "" && (rarest == label{} || len(x.under[l]) < len(x.under[rarest])) {
				rarest = l
			}
		}
		x.groups[key], x.under[rarest] = g, append(x.under[rarest], g)
	}
	g.members, x.items = append(g.members, len(x.items)), append(x.items, item)
}

// matchingGroups returns the groups whose selector is empty or matches one of the label sets, possibly with repetitions.
func (x *selectorIndex[T]) matchingGroups(sets []map[string]string) (out []*selectorGroup) {
	for _, labels := range sets {
		try := func(l label) {
			for _, g := range x.under[l] {
				if len(g.selector) == 0 || mesh.Selected(g.selector, labels) {
					out = append(out, g)
				}
			}
		}
		try(label{})
		for k, v := range labels {
			try(label{k, v})
		}
	}
	return out
}

// matching returns the items whose selector is empty or matches one of the label sets. It takes at most limit items of each selector.
func (x *selectorIndex[T]) matching(sets []map[string]string, limit int) []T {
	var found []int
	for _, g := range x.matchingGroups(sets) {
		found = append(found, g.members[:min(limit, len(g.members))]...)
	}
	slices.Sort(found)
	var out []T
	for _, i := range slices.Compact(found) {
		out = append(out, x.items[i])
	}
	return out
}

// first returns the first item whose selector is not empty and matches one of the label sets.
func (x *selectorIndex[T]) first(sets ...map[string]string) (item T, ok bool) {
	best := len(x.items)
	for _, g := range x.matchingGroups(sets) {
		if len(g.selector) > 0 {
			best = min(best, g.members[0])
		}
	}
	if best == len(x.items) {
		return item, false
	}
	return x.items[best], true
}

// hasSelectors reports whether any selector is not empty.
func (x *selectorIndex[T]) hasSelectors() bool {
	return len(x.groups) > 1 || len(x.groups) == 1 && x.groups[""] == nil
}

// equal returns the first item that has exactly the selector, and how many have it.
func (x *selectorIndex[T]) equal(selector map[string]string) (first T, count int) {
	g := x.groups[selectorKey(selector)]
	if g == nil {
		return first, 0
	}
	return x.items[g.members[0]], len(g.members)
}

type kindIn struct{ kind, namespace string }

// competitors returns the objects of the analyzed object's kind and namespace, oldest first. The kind is one of those of which
// only the oldest applies to a workload.
func (a *analysis) competitors() *selectorIndex[mesh.ObjectName] {
	namespace := a.object.Namespace
	return a.selectors.get(kindIn{a.object.Kind, namespace}, func() *selectorIndex[mesh.ObjectName] {
		x := &selectorIndex[mesh.ObjectName]{}
		switch a.object.Kind {
		case config.KindSidecar:
			for _, o := range a.snapshot.Scopes.In(namespace) {
				x.add(o.Object, o.Labels)
			}
		case config.KindTelemetry:
			for _, o := range a.snapshot.Reports.At(namespace).All {
				for _, selector := range selectorsOf(o.Labels, o.Gateways) {
					x.add(o.Object, selector)
				}
			}
		case config.KindPeerAuthentication:
			for _, o := range a.snapshot.Access.At(namespace).All {
				if o.TLS != nil {
					x.add(o.Object, o.Labels)
				}
			}
		}
		return x
	})
}

// overridden describes the older object of the same kind that applies instead of the analyzed one, to all or some of the
// workloads that a selector matches. It returns "" if there is none.
func (a *analysis) overridden(selector map[string]string) string {
	x := a.competitors()
	older, _ := x.equal(selector)
	if len(selector) > 0 {
		older, _ = x.first(selector) // one that requires fewer labels matches every workload that this one does
	}
	if older != a.object {
		return older.String() + " is older and selects the same workloads, so it applies instead"
	}
	if len(selector) == 0 || len(x.items) == 1 {
		return ""
	}
	for _, w := range a.selected(a.object.Namespace, selector).workloads {
		if older, ok := x.first(a.labelSets(w)...); ok && older != a.object {
			return older.String() + " is older and also selects " + a.describe(w) + ", so it applies there instead"
		}
	}
	return ""
}
