package build

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// delivery returns a sidecar's settings for its application. The DestinationRules are those that the workload would use to call
// its own Services.
func (p Plan) delivery(w *mesh.Workload, serving *mesh.Serving, view string) translate.Delivery {
	if w == nil || serving == nil {
		return translate.Delivery{}
	}
	out := translate.Delivery{Idle: translate.ApplicationIdle{}, ClientProtocol: map[uint32]bool{}}
	for _, service := range serving.Services {
		out.OriginalPath = out.OriginalPath || p.rewritten.At(service.Name) != nil
		for _, name := range []mesh.Host{service.Name.LocalHost(), service.Name.ClusterSetHost()} {
			b := p.hosts.At(name)
			if b == nil || b.host.Rules == nil {
				continue
			}
			rules := b.host.ForWorkload(view, w.Labels)
			translate.ApplicationIdle(out.Idle).Add(b.host, rules, service, w)
			for _, port := range service.Ports {
				if pool := rules.Settings(port.Number, "", p.self.Cluster).Pool; pool != nil && pool.Speech == rule.AsCalled {
					out.ClientProtocol[service.TargetPortAt(w, port)] = true
				}
			}
		}
	}
	return out
}

// entriesAt returns the ServiceEntries that list a workload's address. w may be nil.
func entriesAt(s *world.Snapshot, w *mesh.Workload) []*mesh.Service {
	if w == nil || s.Entries.Len() == 0 {
		return nil
	}
	return s.EntriesFor(w.Address.String())
}

// withEntryPorts adds listeners for the ports at which ServiceEntries of its own namespace make a workload a
// [translate.Host.MeshedAddress].
func (p Plan) withEntryPorts(listeners []rule.Ingress, w *mesh.Workload) []rule.Ingress {
	for _, entry := range entriesAt(p.seen, w) {
		namespace := w.Name.Namespace
		h := Host(p.seen, entry.Name.LocalHost()).In(namespace)
		if h == nil || h.Service.Namespace != namespace {
			continue
		}
		for _, port := range h.Ports {
			if address, meshed := h.MeshedAddress(h.For(namespace), port, ""); !meshed || address != w.Address {
				continue
			}
			port.Number, _ = h.Outside.Endpoints[0].Target(port)
			taken := slices.ContainsFunc(listeners, func(l rule.Ingress) bool { return l.Port.Number == port.Number })
			if !taken && port.Number != 0 && port.Number != translate.InboundPort && port.Number != translate.OutboundPort {
				listeners = append(slices.Clip(listeners), rule.Ingress{Port: port})
			}
		}
	}
	return listeners
}

// countRewrites keeps [Plan.rewritten] current.
func (st *step) countRewrites() {
	changes := map[mesh.ServiceName]int{}
	count := func(object *any, by int) {
		for _, r := range httpRoutesOf(object) {
			if !translate.RewritesPath(&r) {
				continue
			}
			for _, to := range r.Targets {
				service, _ := mesh.ServiceOf(to.Host)
				changes[service] += by
			}
		}
	}
	for name := range immutable.Diff(st.old.Objects, st.new.Objects) {
		count(st.old.Objects.At(name), -1)
		count(st.new.Objects.At(name), 1)
	}
	for service, change := range changes {
		if n := *cmp.Or(st.rewritten.At(service), new(int)) + change; n > 0 {
			st.rewritten = st.rewritten.With(map[mesh.ServiceName]*int{service: &n})
		} else {
			st.rewritten = st.rewritten.With(nil, service)
		}
	}
}

// httpRoutesOf returns the routes of a compiled object, which may be nil.
func httpRoutesOf(object *any) (out []rule.HTTP) {
	if object == nil {
		return nil
	}
	o, ok := (*object).(*rule.Object)
	if !ok {
		return nil
	}
	if o.Traffic != nil {
		out = append(out, o.Traffic.HTTP...)
	}
	if o.Gated != nil {
		out = append(out, o.Gated.HTTP...)
	}
	if o.Route != nil {
		out = append(out, o.Route.HTTP...)
	}
	return out
}
