package build

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds"
)

// edge is the configuration that all edge proxies share, with what each import and export contributes to it.
type edge struct {
	state   xds.State
	imports immutable.Map[mesh.ServiceName, translate.Resources]
	exports immutable.Map[mesh.ServiceName, translate.EdgeExport]
}

// swap replaces some resources by others.
func (c *change) swap(before, now translate.Resources) {
	for t, list := range before {
		c.remove(t, names(list)...)
	}
	for t, list := range now {
		c.put(t, list...)
	}
}

// renewEdge translates the imports whose hosts or edge ports have changed, and the given services of this cluster.
func (st *step) renewEdge(services map[mesh.ServiceName]bool) {
	c := newChange()
	if st.old.Identity != st.new.Identity {
		c.swapMembers(st.old.Identity, st.new.Identity, translate.Ingress)
	}
	st.edgeImports(c)
	st.edgeExports(c, services)
	st.edge.state = c.apply(st.edge.state)
}

func (st *step) edgeImports(c *change) {
	changed := map[mesh.ServiceName]bool{}
	for host := range st.done {
		if name, set, _ := mesh.ParseHost(host); set {
			changed[name] = true
		}
	}
	for name := range immutable.Diff(st.old.EdgePorts, st.new.EdgePorts) {
		changed[name] = true
	}
	imports := st.edge.imports.Edit()
	for name := range changed {
		if before, had := imports.Get(name); had {
			c.swap(*before, nil)
			imports.Drop(name)
		}
		if b, ports := st.hosts.At(name.ClusterSetHost()), st.new.EdgePorts.At(name); b != nil && ports != nil {
			now := translate.EdgeImport(b.host, *ports)
			c.swap(nil, now)
			imports.Put(name, &now)
		}
	}
	st.edge.imports = imports.Map()
}

func (st *step) edgeExports(c *change, services map[mesh.ServiceName]bool) {
	if !sameCallers(st.old.Identity, st.new.Identity) || st.old.Mesh != st.new.Mesh {
		services = maps.Clone(services)
		for name := range st.edge.exports.Keys() {
			services[name] = true
		}
	}
	exports, relisten := st.edge.exports.Edit(), st.old.Identity == nil || st.old.Mesh.Stack() != st.new.Mesh.Stack()
	for name := range services {
		var oldChains, chains rule.Fragment
		if before, had := exports.Get(name); had {
			oldChains = before.Chains
			c.swap(before.Resources, nil)
			exports.Drop(name)
		}
		// The chains do not depend on a ready edge: an edge that drains keeps its connections.
		if service, b := exported(st.new, name), st.new.Backends.At(name); service != nil && b != nil && b.Bare {
			targets := slices.DeleteFunc(slices.Collect(maps.Values(targetsIn(st.new, name))), func(t translate.EdgeTarget) bool { return !hasBare(t) })
			now := translate.EdgeServe(st.new.Identity, st.new.Mesh, service, targets)
			c.swap(nil, now.Resources)
			exports.Put(name, now)
			chains = now.Chains
		}
		relisten = relisten || !slices.Equal(oldChains, chains)
	}
	now := exports.Map()
	if st.edge.exports = now; relisten {
		var all []*translate.EdgeExport
		for _, name := range slices.SortedFunc(now.Keys(), mesh.ServiceName.Compare) {
			all = append(all, now.At(name))
		}
		c.put(xds.ListenerType, st.self.EdgeListener(all))
	}
}

func hasBare(t translate.EdgeTarget) bool {
	return slices.ContainsFunc(t.Pods, func(w *mesh.Workload) bool { return w.Bare })
}
