// Package rewrite keeps the configuration that Envoy gets in place of the control plane's.
//
// A [Driver] passes each changed resource through a list of steps, and stores only the last step's result. A step therefore needs
// no cache. A resource that no step changes is stored once.
package rewrite

import (
	"slices"

	"isthmus.dev/isthmus/xds"
)

// Types are the resource types that Envoy gets, in the order in which a Driver rewrites them. Its result has no others.
var Types = []string{xds.SecretType, xds.ClusterType, xds.EndpointType, xds.ListenerType, xds.RouteType, xds.ExtensionType}

// Func returns what replaces a resource: the resource itself if it needs no change, or the zero value to withhold it.
// It leaves an invalid resource unchanged, for Envoy to reject.
type Func func(*Call, xds.Resource) xds.Resource

// Funcs are by type URL.
type Funcs map[string]Func

// Step is one rewrite. Every field is optional. Only the caller of [Driver.Apply] runs them, in this order.
type Step struct {
	// Source adds or replaces resources that all steps must take for the control plane's. Each of them costs time in every Apply.
	Source func(xds.State) xds.State
	// Prepare must call [Pass.Redo] for each resource whose result has changed for a reason outside the configuration.
	Prepare func(*Pass)
	// Each gets the results of the previous step for the resources that are due.
	Each Funcs
	// Forget gets each resource that has left the Driver's result.
	Forget func(typeURL, name string)
}

type key struct{ typeURL, name string }

// trace is what the steps did for one resource, apart from replacing it.
type trace struct {
	added []string
	reads []key
}

// Driver runs steps. It is not safe for concurrent use.
type Driver struct {
	steps   []Step
	in, out xds.State
	traces  map[key]trace // those that are not empty
	readers map[key][]key // the inverse of their reads
}

// New returns a Driver that has seen no configuration.
func New(steps ...Step) *Driver {
	return &Driver{steps: steps, traces: map[key]trace{}, readers: map[key][]key{}}
}

// Pass is one call of [Driver.Apply].
type Pass struct {
	// State is the configuration before any Func.
	State xds.State
	// Changed has the names of the new, changed and removed resources, by type URL.
	Changed map[string][]string
	due     map[string][]string
}

// Redo passes resources of State through the steps again. They need not exist.
func (p *Pass) Redo(typeURL string, names ...string) {
	p.due[typeURL] = append(p.due[typeURL], names...)
}

// RedoToggled redoes the names that are in only one of two sets.
func (p *Pass) RedoToggled(typeURL string, before, after map[string]bool) {
	for _, set := range []map[string]bool{before, after} {
		for name := range set {
			if before[name] != after[name] {
				p.Redo(typeURL, name)
			}
		}
	}
}

// Call is the way of one resource through the steps.
type Call struct {
	trace
	state   xds.State
	results []xds.Resource
}

// Has reports whether [Pass.State] has a resource. The Driver repeats the Call when that comes or goes.
func (c *Call) Has(typeURL, name string) bool {
	c.reads = append(c.reads, key{typeURL, name})
	_, ok := c.state.Get(typeURL, name)
	return ok
}

// Add adds a resource of the same type, which the later steps get too. No other resource may have its name.
func (c *Call) Add(r xds.Resource) {
	c.results, c.added = append(c.results, r), append(c.added, r.Name)
}

// Apply returns the configuration that Envoy should get in place of state.
func (d *Driver) Apply(state xds.State) xds.State {
	for _, s := range d.steps {
		if s.Source != nil {
			state = s.Source(state)
		}
	}
	pass := d.compare(state)
	d.in = state
	for _, s := range d.steps {
		if s.Prepare != nil {
			s.Prepare(pass)
		}
	}
	for _, typeURL := range Types {
		if names := pass.due[typeURL]; len(names) > 0 {
			slices.Sort(names)
			d.update(typeURL, slices.Compact(names))
		}
	}
	return d.out
}

// compare finds the changed resources and those that depend on them.
func (d *Driver) compare(state xds.State) *Pass {
	pass := &Pass{State: state, Changed: map[string][]string{}, due: map[string][]string{}}
	for _, typeURL := range Types {
		changed, removed := xds.Diff(d.in, state, typeURL)
		pass.Changed[typeURL] = append(changed, removed...)
		for i, name := range pass.Changed[typeURL] {
			pass.Redo(typeURL, name)
			if _, had := d.in.Get(typeURL, name); !had || i >= len(changed) {
				for _, reader := range d.readers[key{typeURL, name}] {
					pass.Redo(reader.typeURL, reader.name)
				}
			}
		}
	}
	return pass
}

// update replaces the results of some resources.
func (d *Driver) update(typeURL string, names []string) {
	var put []xds.Resource
	var gone []string
	kept := map[string]bool{}
	for _, name := range names {
		k := key{typeURL, name}
		gone = append(append(gone, name), d.traces[k].added...)
		c := d.run(k)
		d.record(k, c.trace)
		for _, r := range c.results {
			put, kept[r.Name] = append(put, r), true
		}
	}
	gone = slices.DeleteFunc(gone, func(name string) bool {
		_, had := d.out.Get(typeURL, name)
		return !had || kept[name]
	})
	d.out = d.out.Apply(typeURL, put, gone)
	for _, name := range gone {
		for _, s := range d.steps {
			if s.Forget != nil {
				s.Forget(typeURL, name)
			}
		}
	}
}

func (d *Driver) run(k key) *Call {
	c := &Call{state: d.in}
	if r, ok := d.in.Get(k.typeURL, k.name); ok {
		c.results = []xds.Resource{r}
	}
	for _, s := range d.steps {
		if f := s.Each[k.typeURL]; f != nil {
			for i := range len(c.results) {
				result := f(c, c.results[i]) // may move c.results
				c.results[i] = result
			}
			c.results = slices.DeleteFunc(c.results, func(r xds.Resource) bool { return r.Body == nil })
		}
	}
	return c
}

// record replaces the trace of a resource.
func (d *Driver) record(k key, t trace) {
	for _, of := range d.traces[k].reads {
		d.readers[of] = slices.DeleteFunc(d.readers[of], func(reader key) bool { return reader == k })
		if len(d.readers[of]) == 0 {
			delete(d.readers, of)
		}
	}
	delete(d.traces, k)
	t.reads = slices.Clone(slices.Compact(t.reads)) // all slots of a member read the same listener
	for _, of := range t.reads {
		d.readers[of] = append(d.readers[of], k)
	}
	if len(t.added)+len(t.reads) > 0 {
		d.traces[k] = t
	}
}

// Try returns a Func that leaves a resource unchanged if f fails.
func Try(f func(*Call, xds.Resource) (xds.Resource, error)) Func {
	return func(c *Call, r xds.Resource) xds.Resource {
		if changed, err := f(c, r); err == nil {
			return changed
		}
		return r
	}
}
