package build

import (
	"slices"
	"sync"
	"weak"

	"isthmus.dev/isthmus/xds"
)

// translated are resources of one host, for the clients with one view in one zone. The proxies that have them keep them alive.
type translated struct{ resources []resource }

// sight identifies clients that get the same resources.
type sight struct{ view, zone string }

// cache shares a host's resources among the proxies that use it. Its references are weak, so the garbage collector frees the
// resources when the last proxy drops the host.
type cache struct {
	mu      sync.Mutex
	entries []cacheEntry
}

type cacheEntry struct {
	sight
	value weak.Pointer[translated]
}

// get returns the resources for some clients. It calls translate if no proxy has them.
func (c *cache) get(key sight, translate func() []resource) *translated {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.entries {
		if e.sight != key {
			continue
		}
		if t := e.value.Value(); t != nil {
			return t
		}
	}
	t := &translated{slices.Clone(translate())}
	c.entries = slices.DeleteFunc(c.entries, func(e cacheEntry) bool { return e.value.Value() == nil })
	c.entries = append(c.entries, cacheEntry{key, weak.Make(t)})
	return t
}

// loaded is what one proxy has of a host. The zero value has nothing.
type loaded struct {
	// shape is everything but the endpoints.
	shape, endpoints *translated
	// from is the cache that shape is in, and endpointsView the view whose endpoints the proxy shares.
	from          *cache
	endpointsView string
}

// load returns the resources of a host for clients with a view in a zone, and translates those that no proxy has. They equal
// what the layers have. had is an earlier result for the same host and view, or zero.
func (p Plan) load(b *built, view, zone string, had loaded) loaded {
	h, next := b.host, had
	translateWith := func(f func(*step) []resource) func() []resource {
		return func() []resource {
			st := &step{Plan: Plan{hosts: p.hosts}}
			defer func() { p.loadWork.add(st.work) }()
			return f(st)
		}
	}
	if had.from != b.shapes {
		shapeView := ""
		if next = (loaded{from: b.shapes}); slices.Contains(p.namespacesOf(h), view) {
			shapeView, next.endpointsView = p.sharedViews(h, h.In("").For(""), view)
		}
		next.shape = b.shapes.get(sight{view: shapeView}, translateWith(func(st *step) (all []resource) {
			st.work.Hosts++
			seen := h.In(shapeView)
			for _, list := range st.shared(seen, seen.For(shapeView), shapeView) {
				all = append(all, list...)
			}
			return all
		}))
	}
	view = next.endpointsView
	next.endpoints = b.endpoints.get(sight{view, zone}, translateWith(func(st *step) []resource {
		return st.assignments(h, h.In(view).For(view), []string{zone})[zone]
	}))
	return next
}

// all returns the resources by type: clusters and endpoints, and with whole set the others too.
func (l loaded) all(whole bool) map[string][]resource {
	out := map[string][]resource{}
	if l.shape == nil {
		return out
	}
	for _, r := range l.shape.resources {
		if t := r.Body.TypeUrl; whole || t == xds.ClusterType || t == xds.EndpointType {
			out[t] = append(out[t], r)
		}
	}
	out[xds.EndpointType] = append(out[xds.EndpointType], l.endpoints.resources...)
	return out
}

// loadWork counts the work of load, for a plan and all that follow from it.
type loadWork struct {
	mu  sync.Mutex
	sum Work
}

func (w *loadWork) add(more Work) Work {
	if w == nil {
		return more
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sum = w.sum.plus(more)
	return w.sum
}
