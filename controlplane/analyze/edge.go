package analyze

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/controlplane/internal/edgeproxy"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// evadedByEdge finds DENY rules whose clients can hide behind their cluster's edge proxy.
func (a *analysis) evadedByEdge(said *rule.Access, s *selection) {
	if a.snapshot.Trust == nil || len(a.snapshot.Trust.Members) < 2 {
		return
	}
	at := slices.IndexFunc(said.Rules, missesEdge)
	if at < 0 {
		return
	}
	open := s.openToEdge.get(func() []string {
		names := map[string]bool{}
		for _, w := range s.workloads {
			for _, service := range a.servicesOf(w) {
				if service.Export != nil && a.admitsEdge(service, w) {
					names[service.Name.String()] = true
				}
			}
		}
		return slices.Sorted(maps.Keys(names))
	})
	if len(open) > 0 {
		a.warn(mesh.CodeEdgeEvadesDeny, said.Rules[at].Origin,
			"annotate the ServiceExport with "+mesh.AnnotationRequireSidecar+"=true",
			"the export of %s accepts edge proxies, through which a denied pod in another cluster can connect",
			several.Of(open, mostListed))
	}
}

// missesEdge reports whether every source of a rule is limited to identities that no edge proxy has.
func missesEdge(r rule.Calls) bool {
	return allSources(r, func(c rule.Callers) bool { return !slices.ContainsFunc(c.Any, rule.Identity.MatchesEdge) })
}

// allSources reports whether each source of a rule has a list of identities for which holds is true.
func allSources(r rule.Calls, holds func(rule.Callers) bool) bool {
	return r.HTTP != nil && !slices.ContainsFunc(r.HTTP.Peers, func(p rule.Peer) bool {
		return !slices.ContainsFunc(p.Callers, func(c rule.Callers) bool { return !c.Not && holds(c) })
	})
}

// admitsEdge reports whether an export, the mTLS mode and the ALLOW policies let an edge proxy reach a workload.
func (z *Analyzer) admitsEdge(service *mesh.Service, w *mesh.Workload) bool {
	guard := z.snapshot.Principals().Resolve(z.authentication(w))
	if !slices.ContainsFunc(service.Ports, func(p mesh.Port) bool {
		return edgeproxy.Admitted(service.Export, !w.Ingress && edgeproxy.Denied(guard, service.TargetPortAt(w, p)))
	}) {
		return false
	}
	var policies []*rule.Access
	for _, namespace := range slices.Concat(mesh.NamespacesOf(w.Name.Namespace), z.snapshot.Roots()) {
		policies = append(policies, z.allowPoliciesIn(namespace).matching(z.labelSets(w), 2)...)
	}
	return len(policies) == 0 || slices.ContainsFunc(policies, z.allowsEdge)
}

// allowsEdge reports whether a rule of an ALLOW policy can match the edge proxy of another cluster.
func (z *Analyzer) allowsEdge(policy *rule.Access) bool {
	trusted := z.snapshot.Principals().TrustEdge
	matches := func(id rule.Identity) bool { return id.Domain != "" && (id.NamesEdge() || trusted && id.MatchesEdge()) }
	return slices.ContainsFunc(policy.Rules, func(r rule.Calls) bool {
		return !allSources(r, func(c rule.Callers) bool { return !slices.ContainsFunc(c.Any, matches) })
	})
}

// allowPoliciesIn indexes at most two ALLOW policies for each selector: one that allows edge proxies, and one that does not.
func (z *Analyzer) allowPoliciesIn(namespace string) *selectorIndex[*rule.Access] {
	return z.edgeGuards.get(namespace, func() *selectorIndex[*rule.Access] {
		index := &selectorIndex[*rule.Access]{}
		gate := z.snapshot.Access.At(namespace)
		if gate == nil {
			return index
		}
		seen := map[bool]map[string]bool{false: {}, true: {}}
		for _, policy := range gate.All {
			selectors, key := seen[z.allowsEdge(policy)], selectorKey(policy.Labels)
			if policy.Effect == rule.Admit && !selectors[key] {
				selectors[key] = true
				index.add(policy, policy.Labels)
			}
		}
		return index
	})
}
