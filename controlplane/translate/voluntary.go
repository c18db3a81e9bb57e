package translate

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
)

// A drain and spill-over move traffic that works, so they avoid exporters whose policies may deny the client.
// See docs/design/routing.md#voluntary-moves.

// ForClient returns the host for one client, whose identity and node can decide about its endpoints. h may be nil.
func (h *Host) ForClient(w *mesh.Workload) *Host {
	if h == nil {
		return nil
	}
	out := *h
	out.client = mesh.WorkloadID("", w.Name.Namespace, w.ServiceAccount).Path
	if h.NodeLocal {
		out.ClientNode = w.Node
	}
	return &out
}

// anonymous is the path of the identity for which shared resources are made. No policy can name it.
const anonymous = admission.Anonymous

func (h *Host) identityOf(path string) string {
	if path == "" {
		path = anonymous
	}
	return string(mesh.TrustDomainOf(h.Self.Cluster, h.Self.Federation)) + path
}

// ClientKey is equal for the results of [Host.ForClient] that have the same endpoints. It is empty if those are the shared ones.
func (h *Host) ClientKey() string {
	key, client, shared := h.ClientNode, h.identityOf(h.client), h.identityOf(anonymous)
	for i := range h.Exporters {
		e := &h.Exporters[i]
		if own := e.policies.Key(client); own != e.policies.Key(shared) {
			key += " " + string(e.Cluster) + "=" + own
		}
	}
	return key
}

// Denies names the policies that may deny the client if it moves between two exporters, or returns "".
func (h *Host) Denies(from, to *Exporter) string {
	if to.policies == nil || from.Cluster == to.Cluster {
		return ""
	}
	return admission.Denies(from.policies, to.policies, h.identityOf(h.client))
}

// VariesByClient reports whether [Host.ForClient] can change the endpoints of a host and its routes' targets now. Policies
// matter only while traffic may be moving between clusters, so clients usually share their endpoints.
func VariesByClient(hosts ...*Host) bool {
	clusters, policies := map[mesh.ClusterName]bool{}, false
	for _, h := range hosts {
		if h.NodeLocal {
			return true
		}
		for i := range h.Exporters {
			e := &h.Exporters[i]
			clusters[e.Cluster], policies = true, policies || e.policies != nil
		}
	}
	return policies && len(clusters) > 1 && slices.ContainsFunc(hosts, (*Host).mayMove)
}

func (h *Host) mayMove() bool {
	onLoad := func(w rule.Written[rule.Policy]) bool { return w.Rule.Spill.OnLoad }
	if h.Localities.Spill.OnLoad || h.Rules != nil && slices.ContainsFunc(h.Rules.Policies, onLoad) {
		return true
	}
	podUnready := func(w *mesh.Workload) bool { return !w.Ready || len(w.Down) > 0 }
	slotUnready := func(k mesh.Slot) bool { return k.Healthy < k.Total || len(k.Down) > 0 }
	return slices.ContainsFunc(h.Exporters, func(e Exporter) bool {
		return e.Drained || e.Backends != nil && slices.ContainsFunc(e.Backends.Instances, podUnready) ||
			e.Remote != nil && slices.ContainsFunc(e.Remote.Slots, slotUnready)
	})
}

// allowing returns the part of a priority that allows what home allows. It moves that part to the front, and shares its memory.
func (r ranking) allowing(next, home []candidate) []candidate {
	denied, allowed := map[*Exporter]bool{}, 0
	for _, to := range next {
		if _, known := denied[to.from]; !known {
			denied[to.from] = false
			for i := 0; i < len(home) && !denied[to.from]; i++ {
				denied[to.from] = (i == 0 || home[i].from != home[i-1].from) && r.host.Denies(home[i].from, to.from) != ""
			}
		}
		if !denied[to.from] {
			allowed++
		}
	}
	slices.SortStableFunc(next, func(a, b candidate) int { return falseFirst(denied[a.from], denied[b.from]) })
	return next[:allowed]
}
