package world

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world/attach"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// OnKubernetes reports whether the registry is Kubernetes. Only that platform's mesh is open by default.
func (s *Snapshot) OnKubernetes() bool { return s.Mesh != nil && s.Mesh.Open }

// PortsOf returns the ports of a Service or an import, or why the mesh cannot route to it.
func (s *Snapshot) PortsOf(host mesh.Host) (ports []mesh.Port, why string) {
	name, set := mesh.ServiceOf(s.Aliases.Resolve(host))
	imported, service := s.Imports.At(name), s.Services.At(name)
	switch {
	case set && imported != nil, service == nil && s.Global.At(name) != nil:
		return imported.Ports, ""
	case set:
		return nil, fmt.Sprintf("ServiceImport %s does not exist: no cluster exports it to this one", name)
	case service != nil:
		return service.Ports, ""
	case s.Aliases.ByName.At(host) != nil:
		return nil, fmt.Sprintf("%s is an ExternalName for %s, which no Service or ServiceEntry defines", host, name.LocalHost())
	case name.Namespace == "":
		return nil, fmt.Sprintf("no ServiceEntry defines %s", host)
	case s.Bypassed(name) != nil:
		return nil, fmt.Sprintf("Service %s is outside the mesh: it %s", name, s.Bypassed(name).Why)
	}
	return nil, fmt.Sprintf("Service %s does not exist", name)
}

// ListenerSecret returns the Secret that a Gateway API listener names, or nil while it has not been read.
func (s *Snapshot) ListenerSecret(name string) *mesh.SecretState {
	if s.OnKubernetes() {
		return s.SecretsOf(mesh.ControlPlaneReader()).At(name)
	}
	namespace, short, _ := strings.Cut(name, "/")
	if c := s.Credentials.At(mesh.CredentialName{Namespace: namespace, Name: short}); c != nil {
		return &mesh.SecretState{Credential: c}
	}
	return &mesh.SecretState{Problem: mesh.SecretMissing}
}

// ListenerSecrets returns the Secrets that the listeners of Gateway API Gateways name and may use. If gateway is not nil, they are
// only those that it serves.
func (s *Snapshot) ListenerSecrets(gateway *mesh.Workload) (names []string) {
	for _, front := range s.Fronts.All() {
		if l := front.Listen; l != nil && l.Dedicated && (gateway == nil || l.Configures(gateway)) {
			for i := range l.Servers {
				if t := l.Servers[i].TLS; t != nil {
					names = append(names, t.Credentials...)
				}
			}
		}
	}
	return names
}

// with returns a map with one key set, or deleted for nil. It is the same map if that changes nothing.
func with[K comparable, V any](m immutable.Map[K, V], key K, value *V) immutable.Map[K, V] {
	switch {
	case reflect.DeepEqual(m.At(key), value):
		return m
	case value == nil:
		return m.With(nil, key)
	}
	return m.With(map[K]*V{key: value})
}

func (f *folding) setGatewayClass(u mesh.SetGatewayClass) {
	controller := &u.Controller
	if u.Controller == "" {
		controller = nil
	}
	f.state.GatewayAPI.Classes = with(f.state.GatewayAPI.Classes, u.Name, controller)
}

func (f *folding) setNamespace(u mesh.SetNamespace) {
	labels := &u.Labels
	if u.Labels == nil {
		labels = nil
	}
	f.state.GatewayAPI.Namespaces = with(f.state.GatewayAPI.Namespaces, u.Name, labels)
}

// setGatewayAPI files a route, Gateway, ListenerSet or grant. is may be nil or of any other kind.
func (f *folding) setGatewayAPI(name mesh.ObjectName, was, is *rule.Object) {
	if was == nil && is == nil {
		return
	}
	api, next := &f.state.GatewayAPI, cmp.Or(is, &rule.Object{})
	api.Routes, api.Gateways = with(api.Routes, name, next.Route), with(api.Gateways, name, next.Gateway)
	api.BackendTLS = with(api.BackendTLS, name, next.BackendTLS)
	if next.Grant == nil && (was == nil || was.Grant == nil) {
		return
	}
	had := cmp.Or(api.Grants.At(name.Namespace), &immutable.Map[string, rule.Grant]{})
	if grants := with(*had, name.Name, next.Grant); grants.Len() == 0 {
		api.Grants = api.Grants.With(nil, name.Namespace)
	} else if !grants.Same(*had) {
		api.Grants = api.Grants.With(map[string]*immutable.Map[string, rule.Grant]{name.Namespace: &grants})
	}
}

// joinGatewayAPI links what has changed into Fronts. A changed route is linked alone. Gateways, grants, classes and namespaces
// change less often, and make it look at every route.
func (f *folding) joinGatewayAPI() {
	f.joinRunning()
	old, now := f.old.GatewayAPI, f.state.GatewayAPI
	ownersChanged := f.old.Mesh != f.state.Mesh && now.Sets.Len() > 0
	if old.Same(now) && !ownersChanged {
		return
	}
	gateways, namespaces, routes := changedKeys(old.Gateways, now.Gateways), changedKeys(old.Namespaces, now.Namespaces), changedKeys(old.Routes, now.Routes)
	if ownersChanged || !old.Grants.Same(now.Grants) || !old.Classes.Same(now.Classes) || (old.Namespaces.Len() == 0) != (now.Namespaces.Len() == 0) {
		for name := range now.Gateways.Keys() {
			gateways[name] = true
		}
	}
	if running := changedKeys(old.Running, now.Running); len(running)+len(namespaces) > 0 {
		for name, g := range now.Gateways.All() {
			if (running[name] || namespaces[name.Namespace]) && now.IstioClass(g.Class) {
				gateways[name] = true
			}
		}
	}
	if len(gateways)+len(namespaces) > 0 {
		now = f.linkSets(gateways, namespaces)
	}
	for name := range gateways {
		if next := now.Listen(name); !reflect.DeepEqual(next, cmp.Or(f.old.Fronts.At(name), &rule.Front{}).Listen) {
			f.front(name, func(front *rule.Front) { front.Listen = next })
		}
	}
	if len(gateways)+len(namespaces) > 0 {
		for name, r := range now.Routes.All() {
			changed := func(p rule.Parent) bool { return gateways[p.Gateway] || gateways[now.GatewayOf(p.Gateway)] }
			if namespaces[name.Namespace] || slices.ContainsFunc(r.Parents, changed) {
				routes[name] = true
			}
		}
	}
	for _, alias := range attach.ChangedAliases(old.Aliases, now.Aliases) {
		if senders, ok := f.senders.Get(alias); ok {
			for name := range senders.Keys() {
				routes[name] = true
			}
		}
	}
	for name := range routes {
		next := now.Routes.At(name)
		for _, p := range slices.Concat(cmp.Or(old.Routes.At(name), &rule.Route{}).Parents, cmp.Or(next, &rule.Route{}).Parents) {
			// A ListenerSet can move to another Gateway.
			for _, gateway := range slices.Compact([]mesh.ObjectName{old.GatewayOf(p.Gateway), now.GatewayOf(p.Gateway)}) {
				if gated := now.Gated(next, gateway); !reflect.DeepEqual(gated, f.old.gatedAt(gateway, name)) {
					f.lists.routes.set(gateway, name, gated)
				}
			}
		}
	}
}

// joinRunning collects the Gateways that gateway pods name, if one of those pods has changed.
func (f *folding) joinRunning() {
	if f.old.Gateways.Same(f.state.Gateways) {
		return
	}
	api, named := &f.state.GatewayAPI, map[mesh.ObjectName]bool{}
	for _, w := range f.state.Gateways.All() {
		if label := w.Labels[mesh.LabelGatewayName]; label != "" && w.ReadsSecrets() {
			name := mesh.ObjectName{Kind: config.KindAPIGateway, Namespace: w.Name.Namespace, Name: label}
			named[name], api.Running = true, with(api.Running, name, &struct{}{})
		}
	}
	for name := range f.old.GatewayAPI.Running.Keys() {
		if !named[name] {
			api.Running = api.Running.With(nil, name)
		}
	}
}

// linkSets links the ListenerSets of the changed Gateways, and returns the new state. It first adds to changed the Gateways of
// the ListenerSets that are among them, or in a changed namespace.
func (f *folding) linkSets(changed map[mesh.ObjectName]bool, namespaces map[string]bool) attach.State {
	api, sets := &f.state.GatewayAPI, map[mesh.ObjectName][]*rule.Gateway{}
	for _, name := range slices.Collect(maps.Keys(changed)) {
		changed[f.old.GatewayAPI.GatewayOf(name)] = true
	}
	for name, set := range api.Gateways.All() {
		if attach.IsSet(name) {
			if sets[set.Parent] = append(sets[set.Parent], set); changed[name] || namespaces[name.Namespace] {
				changed[set.Parent] = true
			}
		}
	}
	delete(changed, mesh.ObjectName{}) // a parent that is no Gateway
	for name := range changed {
		api.Sets = with(api.Sets, name, api.LinkSets(name, sets[name], f.state.Mesh))
	}
	return *api
}

func changedKeys[K comparable, V any](old, now immutable.Map[K, V]) map[K]bool {
	return maps.Collect(func(yield func(K, bool) bool) {
		for key := range immutable.Diff(old, now) {
			yield(key, true)
		}
	})
}

// gatedAt returns a route as it is bound to a Gateway, or nil.
func (s *Snapshot) gatedAt(gateway, route mesh.ObjectName) *rule.Gated {
	front := s.Fronts.At(gateway)
	if front == nil {
		return nil
	}
	if i, ok := slices.BinarySearchFunc(front.Routes, route, func(g *rule.Gated, name mesh.ObjectName) int { return compareObjects(g.Object, name) }); ok {
		return front.Routes[i]
	}
	return nil
}
