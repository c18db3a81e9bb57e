package explain

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
)

// load sets the configuration of the caller's sidecar, with at least the hosts that a name or an address can lead to.
func (q *question) load(asked string) {
	keys := slices.Concat(candidates(asked, q.caller.Name.Namespace), patterns(asked))
	for _, key := range slices.Clone(keys) {
		host := mesh.Host(key)
		keys = append(keys, string(q.aliased(host)))
		if s := q.Snapshot.Services.At(serviceOf(host)); s != nil && s.Address.IsValid() {
			keys = append(keys, s.Address.String())
		}
	}
	name := q.caller.Name
	q.state = q.Plan.ForKeys(mesh.ProxyID{Kind: mesh.Sidecar, Namespace: name.Namespace, Instance: name.Name}, keys...)
}

// serviceNames returns the names of services that resolve for the caller.
func (q *question) serviceNames() (out []string) {
	view := q.Snapshot.Scopes.View(q.caller.Name.Namespace, q.Snapshot.Injected(q.caller).Labels)
	add := func(host mesh.Host) {
		if h := build.Host(q.Snapshot, host).In(view); h != nil && h.Sees(view) && h.Named() && len(h.Ports) > 0 {
			out = append(out, string(host))
		}
	}
	for name, s := range q.Snapshot.Services.All() {
		if s.Address.IsValid() || s.Headless {
			out = append(out, string(name.LocalHost()))
		} else {
			add(name.LocalHost())
		}
	}
	for name := range q.Snapshot.Imports.Keys() {
		add(name.ClusterSetHost())
	}
	for name := range q.Snapshot.Global.Keys() {
		add(name.LocalHost())
	}
	return out
}
