package analyze

import (
	"fmt"
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// destinationsOf returns the destinations of some routes, without mirrors.
func destinationsOf(t *rule.Traffic) (out []rule.Target) {
	for i := range t.HTTP {
		out = append(out, t.HTTP[i].Targets...)
	}
	for _, r := range slices.Concat(t.TLS, t.TCP) {
		out = append(out, r.Targets...)
	}
	return out
}

// unexportedBackends reports the Services to which the routes of an exported service lead, and which have no export. Those with
// weight 0 count, because a release is about to use them.
func (a *analysis) unexportedBackends(name mesh.ServiceName) {
	rules := a.snapshot.Rules.At(name.ClusterSetHost())
	if rules == nil {
		return
	}
	h := rule.Host{Name: name.ClusterSetHost(), Service: name, Rules: rules, OwnPods: true}
	e := h.For("")
	if e.Traffic == nil || e.Traffic.Object.Namespace != name.Namespace || !slices.Contains(e.Traffic.Hosts, name.LocalHost()) {
		return
	}
	for _, to := range destinationsOf(e.Traffic) {
		backend, set, ok := mesh.ParseHost(to.Host)
		service := a.snapshot.Services.At(backend)
		if !ok || set || backend.Namespace != name.Namespace || service == nil || service.Export != nil {
			continue
		}
		fix := fmt.Sprintf("create a ServiceExport for it: isthmus service export %s -n %s", backend.Name, backend.Namespace)
		a.warn(mesh.CodeBackendLocal, rule.Origin{Path: "metadata.name"}, fix,
			"%s routes to Service %s, which is not exported: its share does not fail over, "+
				"and other clusters send it to the endpoints of %s instead", to.Object, backend, name.Name)
	}
}

// replacedBackends reports the backends of the owner's routes whose share goes to the service itself.
func replacedBackends(s *world.Snapshot, h *translate.Host) []mesh.Finding {
	rules := h.For("")
	if rules.Producer == "" {
		return nil
	}
	found := map[mesh.Finding]bool{}
	for _, r := range resolvedTargets(h, rules, targetLookup(s, h)) {
		if r.Replaced != "" {
			f := producer(rules.Producer, r.Target.Origin, mesh.CodeBackendLocal,
				fmt.Sprintf("%s, so its share goes to the endpoints of %s", r.Replaced, h.Service.Name),
				fmt.Sprintf("export every backend from cluster %s, and accept its routes; or create the route in this cluster", rules.Producer))
			f.Level = mesh.LevelWarning
			found[f] = true
		}
	}
	return sorted(slices.Collect(maps.Keys(found)))
}

// targetLookup finds the targets of a host's routes, for clients without rules of their own.
func targetLookup(s *world.Snapshot, h *translate.Host) translate.Lookup { return lookupFor(s, h, "") }

// lookupFor finds them for the clients of a namespace.
func lookupFor(s *world.Snapshot, h *translate.Host, namespace string) translate.Lookup {
	hosts := map[mesh.Host]*translate.Host{}
	for target := range h.Targets() {
		hosts[target] = build.Host(s, target)
	}
	return func(host mesh.Host) (*translate.Host, rule.Effective) {
		if to := hosts[host]; to != nil {
			return to, to.For(namespace)
		}
		return nil, rule.Effective{}
	}
}

// resolvedTargets returns the destinations of a host's routes on all its ports.
func resolvedTargets(h *translate.Host, rules rule.Effective, find translate.Lookup) (out []translate.Resolved) {
	rules.Caller.Anybody = true
	for _, p := range h.Ports {
		if p.CarriesHTTP() {
			for _, l := range translate.Link(h, p, rules, find) {
				out = append(out, l.Targets...)
			}
		}
		for _, r := range slices.Concat(rules.Traffic.TLS, rules.Traffic.TCP) {
			if p.CarriesTCP() && r.For(rules.Caller, h.VIP, p.Number) {
				out = append(out, translate.ResolveAll(h, p, r.Targets, rules, find)...)
			}
		}
	}
	return out
}

// globalWithoutEffect reports a Service that asks for a global name and cannot have one.
func (a *analysis) globalWithoutEffect(s *mesh.Service) {
	if s.Global == nil || !*s.Global {
		return
	}
	at, fix := rule.Origin{Path: "metadata.annotations"}, "have clients call "+string(s.Name.ClusterSetHost())+", and remove the annotation"
	switch {
	case s.Headless:
		a.warn(mesh.CodeNoEffect, at, fix, "%s has no effect: clients of a headless Service connect to the pod addresses that DNS returns",
			mesh.AnnotationGlobal)
	case s.Traits != nil && s.Traits.NodeLocal:
		a.warn(mesh.CodeNoEffect, at, fix, "%s has no effect: internalTrafficPolicy Local keeps traffic on the client's node",
			mesh.AnnotationGlobal)
	case a.snapshot.Trust != nil && a.snapshot.Global.At(s.Name) == nil:
		a.add(mesh.LevelInfo, mesh.CodeNoEffect, at, "create a ServiceExport in each cluster that is to serve the name",
			"%s has no effect yet: no cluster exports %s to this one", mesh.AnnotationGlobal, s.Name)
	}
}
