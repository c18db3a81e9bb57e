package analyze

import (
	"maps"
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/guard"
)

// lax reports what strictGuards would change, if it is off.
func (a *analysis) lax(at rule.Origin, format string, args ...any) {
	if !a.snapshot.StrictGuards() {
		a.warn(guard.CodeLax, at, "make sure that no client relies on this, and set strictGuards: true in MeshSettings",
			"strictGuards is off, so "+format, args...)
	}
}

// injectedLabels finds a selector that needs the labels of Istio's injector. The empty namespace stands for all.
func (a *analysis) injectedLabels(at rule.Origin, namespace string, selector map[string]string) {
	if a.snapshot.StrictGuards() || !guard.NeedsInjected(selector) {
		return
	}
	strict := &world.Snapshot{}
	var names []string
	for _, w := range a.workloadsIn(namespace) {
		if !mesh.SelectedAny(selector, w.LabelSets()) && mesh.SelectedAny(selector, strict.Injected(w).LabelSets()) {
			names = append(names, w.Name.String())
		}
	}
	if slices.Sort(names); len(names) > 0 {
		a.lax(at, "the labels of Istio's injector do not select %s", hint.Several(names, mostListed))
	}
}

// injectedSources is injectedLabels for the sourceLabels of routes.
func (a *analysis) injectedSources(t *rule.Traffic) {
	check := func(at rule.Origin, from *rule.Source) {
		if from != nil {
			a.injectedLabels(at, from.Namespace, from.Labels)
		}
	}
	for i := range t.HTTP {
		for _, m := range t.HTTP[i].Matches {
			check(m.Origin, m.From)
		}
	}
	for _, r := range slices.Concat(t.TLS, t.TCP) {
		check(r.Origin, r.From)
	}
}

func (a *analysis) laxListeners(s *rule.Scope) {
	for _, l := range s.Ingress {
		if l.TLS {
			a.lax(at(s.Origin, "spec.ingress"), "port %d stays open without the listener's TLS", l.Port.Number)
		} else if l.NoAddress {
			a.lax(at(s.Origin, "spec.ingress"), "port %d leads to 127.0.0.1 and not to the workload's address", l.Port.Number)
		}
	}
}

// unmetTLS finds the servers at which a DestinationRule's TLS mode cannot be met. hosts are those that it names.
func (a *analysis) unmetTLS(p *rule.Policy, hosts []*translate.Host) {
	all := p.All()
	for i := range p.Subsets {
		all = append(all, p.Subsets[i].All()...)
	}
	if !slices.ContainsFunc(all, func(s rule.Settings) bool { return s.TLS != nil && s.TLS.Mode != rule.ClearText }) {
		return
	}
	for _, name := range a.withoutSidecars(p.Host) {
		hosts = append(hosts, a.host(name))
	}
	callers := []rule.Caller{{Namespace: p.Object.Namespace, Labels: p.Selector}, {}}
	for _, namespace := range p.Audience {
		callers = append(callers, rule.Caller{Namespace: namespace})
	}
	found := map[unmet]map[string]bool{}
	for _, h := range hosts {
		for _, caller := range callers {
			for _, g := range h.TLSGaps(h.ForCaller(caller)) {
				if g.Demand.Object != p.Object || a.hasSidecarAt(g.UnlessMeshed, h.Service.Namespace) {
					continue
				}
				key := a.unmetAt(p, h, g)
				if found[key] == nil {
					found[key] = map[string]bool{}
				}
				found[key][g.Server] = true
			}
		}
	}
	for key, servers := range found {
		names := hint.Several(slices.Sorted(maps.Keys(servers)), mostListed)
		a.warn(key.code, key.at, key.fix, "%s; with strictGuards, %s cannot reach %s", key.cause, key.clients, names)
		a.lax(key.at, "clients send plaintext to %s", names)
	}
}

func (a *analysis) hasSidecarAt(address netip.Addr, namespace string) bool {
	return address.IsValid() &&
		slices.ContainsFunc(a.workloadsIn(namespace), func(w *mesh.Workload) bool {
			return (w.Address == address || w.SecondAddress == address) && !w.Bare && !w.Ingress
		})
}

// unmet is what the servers of one finding have in common.
type unmet struct {
	at                        rule.Origin
	code, cause, clients, fix string
}

func (a *analysis) unmetAt(p *rule.Policy, h *translate.Host, g translate.TLSGap) unmet {
	u := unmet{at: g.Demand.Origin, code: mesh.CodeOtherTLS, cause: "ISTIO_MUTUAL needs a sidecar at the server", clients: "clients",
		fix: "give the servers a sidecar, or remove tls, so that clients use mTLS wherever they can"}
	switch {
	case g.Demand.Encrypts():
		u.code, u.cause = guard.CodeUnmetTLS, "a sidecar cannot originate TLS for connections that keep their destination address"
		u.fix = "use a Service with a cluster IP, or one ServiceEntry with its own host for each address"
	case h.Plain() && p.Host == h.Name:
		u.code, u.cause = guard.CodeUnmetTLS, "ISTIO_MUTUAL is not available for these addresses of a ServiceEntry"
		u.fix = "select the servers with workloadSelector if they have sidecars; otherwise set mode: SIMPLE, or remove tls"
	}
	if home := h.Service.Namespace; g.Shared && !a.snapshot.IsRoot(home) {
		u.clients = "other namespaces that see the host still send plaintext, and clients in " + home
	}
	return u
}

// withoutSidecars returns the hosts within a wildcard that may have servers without a sidecar.
func (z *Analyzer) withoutSidecars(wildcard mesh.Host) []mesh.Host {
	if !rule.IsWildcard(wildcard) {
		return nil
	}
	behindEdge := func(e translate.Exporter) bool {
		return e.Remote != nil && slices.ContainsFunc(e.Remote.Slots, admission.IstioPlaintext)
	}
	return z.unmeshed.get(wildcard, func() []mesh.Host {
		return slices.DeleteFunc(slices.Clone(z.covered(wildcard)), func(name mesh.Host) bool {
			h := z.definitionsOf(name).oldest
			return h.Outside == nil && !h.Bare() && !slices.ContainsFunc(h.Exporters, behindEdge)
		})
	})
}
