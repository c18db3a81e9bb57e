package world

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// isGlobal decides whether the cluster.local name of a service reaches other clusters. Only this cluster's objects can ask for
// that, and the most specific one wins.
func (s *state) isGlobal(name mesh.ServiceName) bool {
	imported, service := s.Imports.At(name), s.Services.At(name)
	switch {
	case imported == nil || !slices.ContainsFunc(imported.Exporters, s.servesGlobalNames):
		return false
	case service == nil:
		// The name must be free, and have one address. As for a ServiceImport, Kubernetes must have the namespace.
		namespaces := s.GatewayAPI.Namespaces
		if s.Bypassed(name) != nil || imported.Resolution.Headless || namespaces.Len() > 0 && namespaces.At(name.Namespace) == nil {
			return false
		}
	case service.Headless || service.Traits != nil && service.Traits.NodeLocal:
		return false
	}
	// A short name hides an external one, so a peer must not create a namespace such as com for this cluster's clients.
	exists := service != nil || s.GatewayAPI.Namespaces.Len() > 0 || s.hasWorkloads(name.Namespace)
	return s.asksForGlobal(name, exists)
}

// AsksForGlobal reports whether the name of a local Service would be global if another cluster exported it.
func (s *Snapshot) AsksForGlobal(name mesh.ServiceName) bool { return s.asksForGlobal(name, true) }

func (s *Snapshot) asksForGlobal(name mesh.ServiceName, exists bool) bool {
	if service := s.Services.At(name); service != nil && service.Global != nil {
		return *service.Global
	}
	if o := s.Objects.At(mesh.ObjectName{Kind: config.KindNamespace, Namespace: name.Namespace, Name: name.Namespace}); o != nil {
		if namespace, ok := (*o).(*mesh.Namespace); ok {
			return namespace.Global
		}
	}
	return exists && s.globalByDefault() && !name.IsKubernetesOwn() && name.Namespace != mesh.SystemNamespace
}

func (s *state) servesGlobalNames(e mesh.Exporter) bool {
	return e.Local != nil || s.Mesh.LocalityDefaults().Boundaries.ServesGlobalNames(string(e.Cluster))
}

func (s *state) hasWorkloads(namespace string) bool {
	return s.workloads.at(pair{namespace: namespace}).Len() > 0
}

func (s *Snapshot) globalByDefault() bool { return s.Mesh != nil && s.Mesh.Global }

// joinGlobal updates Global for the services that have changed, and for all imports if a default has.
func (f *folding) joinGlobal() {
	s, due := &f.state, maps.Clone(f.redefined)
	for name := range immutable.Diff(f.old.Imports, s.Imports) {
		due[name] = true
	}
	namespacesChanged := !f.old.GatewayAPI.Namespaces.Same(s.GatewayAPI.Namespaces)
	if s.globalByDefault() {
		for w := range f.moved {
			namespacesChanged = namespacesChanged || f.old.hasWorkloads(w.Namespace) != s.hasWorkloads(w.Namespace)
		}
	}
	if f.namespaced || f.old.Mesh != s.Mesh || namespacesChanged {
		for name := range s.Imports.Keys() {
			due[name] = true
		}
	}
	global := s.Global.Edit()
	for name := range due {
		if is, was := s.isGlobal(name), s.Global.At(name) != nil; is && !was {
			global.Put(name, present)
		} else if was && !is {
			global.Drop(name)
		}
	}
	s.Global = global.Map()
}
