// Package quarantine keeps an object that Envoy rejects from blocking the other objects in the same xDS resource.
//
// Envoy rejects a resource as a whole, and does not report which part is wrong. A [Quarantine] finds the object by
// bisection (search.go), with copies of the resource that carry no traffic (probe.go). It then serves the resource with
// that object disabled (disable.go). Each stream has its own Quarantine, so what a proxy claims affects no other proxy.
//
// Disabling an object everywhere would let one lying proxy disable any object. Blaming the last change fails after a restart, and
// bisecting the live resource would break valid routes.
package quarantine

import (
	"maps"
	"reflect"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// types are those that objects contribute to, in the order in which they are searched. Policies are in the first two.
var types = [...]string{xds.RouteType, xds.ListenerType, xds.ClusterType}

// maxResources limits the rejected resources of one type that are tracked for a stream.
const maxResources = 1024

// Source is what a proxy's configuration is translated from.
type Source struct {
	Proxy mesh.ProxyID
	Plan  build.Plan
	// Demand and Selection are the arguments of [build.Plan.Select].
	Demand    *build.Demand
	Selection build.Selection
}

// Quarantine belongs to one xDS stream. The zero value is ready to use.
type Quarantine struct {
	entries [len(types)]map[string]*entry // by resource name
	search  *search                       // nil: none is running
	// translated and served are the argument and the result of the last Apply.
	translated, served xds.State
	outdated           bool
}

// entry is a resource that the proxy has rejected.
type entry struct {
	// original is the resource with all objects. It and objects are what the next three fields were computed for.
	original xds.Resource
	objects  immutable.Map[mesh.ObjectName, any]
	hosts    []mesh.Host
	suspects []suspect
	// served is the resource without the culprits. It has no body if nothing is left of it.
	served xds.Resource

	culprits map[Object]culprit
	// rejected is the version that the proxy last rejected, with its error. due is set until a search for it starts.
	rejected, reason string
	due              bool
	// searched is the version of original in the last search.
	searched string
}

// Apply returns what to serve in place of a state that was translated from src.
func (q *Quarantine) Apply(src Source, state xds.State) xds.State {
	q.translated, q.served = state, state
	q.refresh(src)
	for q.startSearch(src) && q.search.advance() {
		e := q.search.entry
		e.culprits, e.suspects, e.original = q.search.culprits, nil, xds.Resource{}
		q.search = nil
		q.refresh(src)
	}
	var overlay xds.State
	for i, typeURL := range types {
		for _, e := range q.entries[i] {
			overlay = overlay.Apply(typeURL, []xds.Resource{e.served}, nil)
		}
	}
	if q.search != nil {
		overlay = overlay.Apply(q.search.probe.Body.TypeUrl, []xds.Resource{q.search.probe}, nil)
	}
	if !overlay.Empty() {
		q.served = xds.Union(state, overlay)
	}
	return q.served
}

// refresh brings the entries up to date, and drops those that are no longer needed.
func (q *Quarantine) refresh(src Source) {
	for i, typeURL := range types {
		for name, e := range q.entries[i] {
			original, exists := q.translated.Get(typeURL, name)
			if exists {
				e.update(src, original)
			}
			if !exists || len(e.culprits) == 0 && e.rejected != original.Version && !q.searches(e) {
				delete(q.entries[i], name)
			}
		}
	}
}

func (q *Quarantine) searches(e *entry) bool { return q.search != nil && q.search.entry == e }

// update follows the configuration. A culprit that was edited is tried again. An endpoint change costs nothing here.
func (e *entry) update(src Source, original xds.Resource) {
	objects, changed := src.Plan.Snapshot().Objects, original.Version != e.original.Version
	if !changed && objects.Same(e.objects) {
		return
	}
	if changed {
		e.hosts = src.hostsIn(original)
	}
	e.original, e.objects = original, objects
	suspects := src.suspects(original, e.hosts)
	if !changed && reflect.DeepEqual(suspects, e.suspects) {
		return
	}
	unchanged := map[Object]culprit{}
	for _, s := range suspects {
		if c, ok := e.culprits[s.Object]; ok && reflect.DeepEqual(c.content, s.content) {
			unchanged[s.Object] = c
		}
	}
	e.suspects, e.culprits = suspects, unchanged
	e.served = src.without(original, e.hosts, slices.Collect(maps.Keys(unchanged)))
}

// startSearch reports whether a search is running, after starting one if it is due.
func (q *Quarantine) startSearch(src Source) bool {
	for _, entries := range q.entries {
		for _, e := range entries {
			if q.search == nil && e.due {
				q.search = newSearch(src, e)
				e.due, e.searched = false, e.original.Version
			}
		}
	}
	return q.search != nil
}

// Observe takes the status of the stream's session.
func (q *Quarantine) Observe(status []xds.TypeStatus) {
	for _, t := range status {
		i := slices.Index(types[:], t.TypeURL)
		if i < 0 || q.search == nil && len(t.Refused) == 0 || t.Version != q.served.Version(t.TypeURL) {
			continue
		}
		if q.search != nil && q.search.observe(t) {
			q.outdated = true
		}
		for _, name := range t.Refused {
			if r, ok := q.served.Get(t.TypeURL, name); ok && name != xdsname.Probe {
				q.reject(i, r, t.Nack)
			}
		}
	}
}

// reject notes that the proxy has rejected a resource of types[i].
func (q *Quarantine) reject(i int, r xds.Resource, nack string) {
	if q.entries[i] == nil {
		q.entries[i] = map[string]*entry{}
	}
	if q.entries[i][r.Name] == nil && len(q.entries[i]) < maxResources {
		q.entries[i][r.Name] = &entry{}
	}
	if e := q.entries[i][r.Name]; e != nil && e.rejected != r.Version {
		e.rejected, e.reason, e.due = r.Version, reasonOf(nack), true
		q.outdated = true
	}
}

// TakeOutdated reports, once, that Apply must be called again because of Observe.
func (q *Quarantine) TakeOutdated() bool {
	was := q.outdated
	q.outdated = false
	return was
}

// Status returns a session's status with the version of the routes that were translated. A Gateway is then reported as
// programmed although one of its routes is disabled.
func (q *Quarantine) Status(status []xds.TypeStatus) []xds.TypeStatus {
	if len(q.entries[0]) == 0 {
		return status
	}
	status = slices.Clone(status)
	for i := range status {
		if t := &status[i]; t.TypeURL == xds.RouteType && t.Synced && t.Version == q.served.Version(t.TypeURL) {
			t.Version = q.translated.Version(t.TypeURL)
			t.Acked = t.Version
		}
	}
	return status
}

// Idle reports whether Apply returns its argument, whatever objects the plan has.
func (q *Quarantine) Idle() bool {
	return q.search == nil && !slices.ContainsFunc(q.entries[:], func(entries map[string]*entry) bool { return len(entries) > 0 })
}
