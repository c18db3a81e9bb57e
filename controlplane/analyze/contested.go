package analyze

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// enteredHost finds what keeps one host of a ServiceEntry from taking effect. That a namespace prefers its own entry to
// another's is no finding.
func (a *analysis) enteredHost(s *mesh.Service, at rule.Origin) {
	name := s.Name.LocalHost()
	if label, namespace, _ := strings.Cut(string(name), "."); a.snapshot.Services.At(mesh.ServiceName{Namespace: namespace, Name: label}) != nil && namespace != "" {
		a.warn(mesh.CodeSecondEntry, at, "choose another host", "%s is the short name of Service %s/%s, so DNS resolves it to that Service", name, namespace, label)
	}
	h := build.Host(a.snapshot, name)
	var own *translate.Host
	if h != nil {
		for _, definition := range append([]*translate.Host{h}, h.Rivals...) {
			if definition.Outside.Has(a.object) {
				own = definition
			}
		}
	}
	if own == nil {
		if _, pinned := a.snapshot.Mesh.AuthorizerAt(name); pinned {
			a.warn(mesh.CodeSecondEntry, at, "choose another host, or set service: "+a.object.Namespace+"/"+string(name)+" in MeshSettings",
				"%s is an external authorizer that another namespace defines for the whole mesh, so this ServiceEntry has no effect on that host", name)
		}
		return
	}
	for _, p := range s.Ports {
		if merged, _ := own.Port(p.Number); merged.Protocol != p.Protocol {
			a.warn(mesh.CodeSecondEntry, rule.Origin{Path: "spec.ports"}, "use one protocol for the port", "an older ServiceEntry for %s declares port %d as %s, so this port is ignored", name, p.Number, merged.Protocol)
		}
	}
	if by, callers := a.losesTo(own, func(view string) *translate.Host { return h.In(view) }); by != nil {
		fix := "remove the host from one of the two, or limit both with exportTo"
		if by.Service.Namespace == a.object.Namespace {
			fix = "give both the same resolution, workloadSelector, addresses and exportTo, so that they merge; or remove one"
		}
		a.warn(mesh.CodeSecondEntry, at, fix, "%s also defines %s and takes precedence %s", by.Outside.Object, name, callers)
	}
	a.enteredAddresses(s, h, own)
}

// enteredAddresses finds addresses of an entry that lead elsewhere. own is the definition of the host h that the entry is part of.
func (a *analysis) enteredAddresses(s *mesh.Service, h, own *translate.Host) {
	const fix = "remove the address: clients that connect by host name do not need it"
	at := rule.Origin{Path: "spec.addresses"}
	for _, address := range s.Outside.Addresses {
		owner := a.snapshot.AddressOwners.At(address)
		if owner.Excludes(own.Outside.Claim()) {
			a.warn(mesh.CodeSecondEntry, at, fix, "%s is the address of %s, so it is ignored here", address, owner.Object)
			continue
		}
		hosts := map[mesh.Host]*translate.Host{h.Name: h}
		for _, other := range a.snapshot.EntriesFor(address.String()) {
			if name := other.Name.LocalHost(); hosts[name] == nil && a.snapshot.Services.At(other.Name) != nil {
				hosts[name] = build.Host(a.snapshot, name)
			}
		}
		all := slices.Collect(maps.Values(hosts))
		for _, p := range s.Ports {
			by, callers := a.losesTo(own, func(view string) *translate.Host { return build.AddressWinner(all, owner, address, p.Number, view) })
			if by != nil && by.Name != h.Name {
				a.warn(mesh.CodeSecondEntry, at, fix, "%s also lists %s with port %d and takes precedence %s", by.Outside.Object, address, p.Number, callers)
				break
			}
		}
	}
}

// losesTo returns the entry that wins against own for some callers that own is exported to, and describes those callers.
func (a *analysis) losesTo(own *translate.Host, winner func(view string) *translate.Host) (*translate.Host, string) {
	for _, view := range slices.Concat([]string{a.object.Namespace, ""}, own.Outside.Namespaces) {
		by := winner(view)
		if by == nil || !own.Sees(view) || by.Outside.Object == own.Outside.Object {
			continue
		}
		if view == "" {
			return by, "for clients in namespaces without their own ServiceEntry"
		}
		return by, "for clients in namespace " + view
	}
	return nil, ""
}

// foreignRouting finds routes for the mesh that lose to an older VirtualService of a third namespace, or that a namespace's own
// ServiceEntry keeps out.
func (a *analysis) foreignRouting(t *rule.Traffic) {
	audience := t.Audience
	for i, name := range t.Hosts {
		at := rule.Origin{Object: t.Object, Path: fmt.Sprintf("spec.hosts[%d]", i), File: t.File, Line: t.Line}
		hosts := a.governed(name)
		if len(hosts) == 0 || hosts[0].Service.Namespace == t.Object.Namespace {
			continue
		}
		h, views := hosts[0], []string(audience)
		if home := h.Service.Namespace; h.Private(home) && audience.Has(home) && h.Sees(home) && !a.snapshot.IsRoot(t.Object.Namespace) && !a.snapshot.IsRoot(home) {
			a.add(mesh.LevelInfo, mesh.CodeShadowedRoute, at, "to route those clients too, move the VirtualService to "+home+" or to a root namespace",
				"clients in namespace %s reach %s through their own ServiceEntry, so these routes do not apply to them", home, name)
		}
		if audience == nil {
			views = []string{""}
		}
		for _, view := range views {
			e := h.For(view)
			if e.Traffic != nil && e.Producer == "" && !slices.Contains([]string{t.Object.Namespace, h.Service.Namespace, view}, e.Traffic.Object.Namespace) {
				a.warn(mesh.CodeShadowedRoute, at, `set exportTo: ["."] to route only this namespace's clients, or remove one of the two`,
					"%s also routes %s and takes precedence for clients in namespaces without their own routes", e.Traffic.Object, name)
				break
			}
		}
	}
}

// shadowedAtGateways returns the routes that lose to another namespace's at any gateway, by object. They are computed on first use.
func shadowedAtGateways(s *world.Snapshot, gateways func() []*mesh.Workload) func() map[mesh.ObjectName][]translate.Shadowed {
	return sync.OnceValue(func() map[mesh.ObjectName][]translate.Shadowed {
		labels := []map[string]string{{"istio": "ingressgateway"}} // for files that are checked without a cluster
		if all := gateways(); len(all) > 0 {
			labels = nil
			for _, w := range all {
				if !slices.ContainsFunc(labels, func(l map[string]string) bool { return maps.Equal(l, w.Labels) }) {
					labels = append(labels, w.Labels)
				}
			}
		}
		out := map[mesh.ObjectName][]translate.Shadowed{}
		for _, of := range labels {
			ways, _ := translate.Ways(build.Fronts(s, of))
			for _, way := range ways {
				for _, lost := range way.Shadowed() {
					if !slices.Contains(out[lost.At.Object], lost) {
						out[lost.At.Object] = append(out[lost.At.Object], lost)
					}
				}
			}
		}
		return out
	})
}

// contestedAtGateways finds routes that are not exported to their Gateway, and routes that lose to another namespace's.
func (a *analysis) contestedAtGateways(g *rule.Gated) {
	for _, name := range g.Gateways {
		if !g.Binds(name) {
			a.warn(mesh.CodeNotServed, at(g.Origin, "spec.exportTo"), "add "+name.Namespace+" to exportTo", "the VirtualService is not exported to the namespace of %s or of the gateways, so that Gateway does not serve it", name)
		}
	}
	for _, lost := range a.shadowed()[a.object] {
		a.warn(mesh.CodeShadowedRoute, lost.At, "use another host or match; to share a host, list NAMESPACE/HOST for each namespace in one Gateway",
			"%s takes precedence for host %s at the gateway: this route gets no traffic", lost.By, lost.Host)
	}
}

// aroundContest adds the objects that claim a host or an address that an object claims too.
func aroundContest(s *world.Snapshot, name mesh.ObjectName, found map[mesh.ObjectName]bool) {
	value := s.Objects.At(name)
	if value == nil {
		return
	}
	var claims []string
	switch v := (*value).(type) {
	case *mesh.Service:
		claims = []string{name.Name + "." + name.Namespace, v.Address.String()}
	case []*mesh.Service:
		for _, entry := range v {
			claims = append(claims, entry.Name.Name)
			for _, address := range entry.Outside.Addresses {
				claims = append(claims, address.String())
			}
		}
	case *rule.Object:
		if v.Gated == nil {
			return
		}
		for _, front := range s.Fronts.All() {
			for _, other := range front.Routes {
				if other.Object.Namespace != name.Namespace && slices.ContainsFunc(other.Hosts, func(h mesh.Host) bool { return slices.Contains(v.Gated.Hosts, h) }) {
					found[other.Object] = true
				}
			}
		}
	}
	for _, claim := range claims {
		for _, entry := range s.EntriesFor(claim) {
			found[entry.Outside.Object] = true
		}
	}
}

// unexported finds a destination that exportTo hides from a route's callers: gateways if from has no name, else those in the
// object's namespace. reported keeps it to one finding for each destination.
func (a *analysis) unexported(r translate.Resolved, from *translate.Host, reported map[string]bool) {
	if r.Target == nil || r.Host == nil || r.Host.Name == from.Name || reported[r.Target.Path+" exportTo"] {
		return
	}
	namespace := a.object.Namespace
	if from.Name == "" {
		namespace = mesh.SystemNamespace
	}
	to := build.Host(a.snapshot, r.Host.Name).In(namespace)
	if to.Audience.Has(namespace) && to.Outside.Sees(namespace) {
		return
	}
	reported[r.Target.Path+" exportTo"] = true
	a.warn(mesh.CodeNoDestination, r.Target.Origin, "add "+namespace+" to the ServiceEntry's exportTo, or to the Service's annotation networking.istio.io/exportTo",
		"%s is not exported to namespace %s: requests from there get 503", to.Name, namespace)
}
