package analyze

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/guard"
)

// access finds what is wrong with what is said of calls to workloads.
func (a *analysis) access(said *rule.Access) {
	at := rule.Origin{Object: said.Object, Path: "spec.selector", File: said.File, Line: said.Line}
	if said.Extension != nil {
		at.Path = "spec.workloadSelector"
	}
	everywhere := a.snapshot.IsRoot(said.Object.Namespace)
	namespace := said.Object.Namespace
	if everywhere {
		namespace = ""
	}
	s := a.selected(namespace, said.Labels)
	if len(said.Gateways) > 0 {
		s = a.targeted(at, said.TargetField, said.Gateways)
	} else if len(said.Labels) == 0 || len(s.gateways) == 0 {
		a.notRoot(at)
	}
	a.injectedLabels(at, namespace, said.Labels)
	a.missedLists(said, s)
	a.oneFamily(said, s)
	a.trustDomains(said)
	a.sourceNamespaces(said)
	if said.TLS != nil && !a.forms(said, at, everywhere) {
		return
	}
	for _, i := range said.Issuers {
		if k := a.snapshot.Keys.At(i.KeysAt); k != nil && k.Problem != "" {
			effect := "every JWT from the issuer is rejected"
			if k.Set != "" {
				effect = "the last fetched keys stay in use"
			}
			a.warn(mesh.CodeNoKeys, i.Origin, "make the issuer serve its keys at that URL, or put them into jwks", "cannot fetch keys from %s: %s; %s", i.KeysAt, k.Problem, effect)
		}
	}
	if said.Effect == rule.Ask && a.snapshot.Services.Len() > 0 && a.knowsSettings() {
		a.asked(said)
	}
	if said.Extension != nil {
		a.extension(said, s)
	}
	if said.Shared != nil {
		a.counter(said.Shared)
	}
	if len(said.Gateways) == 0 {
		a.selectsNothing(at, "policy", namespace, s)
	}
	if len(said.Issuers) > 0 {
		a.jwtPorts(said, s)
	}
	if copiesClaims(said) || len(said.Limits) > 0 {
		a.needsHTTP(said, s)
	}
	if said.Effect != "" {
		a.onlyHTTP(said, s)
		a.untold(said, s)
	}
	if said.Effect == rule.Admit {
		a.strangers(said, s.gateways)
		a.moved(said, s)
	}
}

// oneFamily reports IP ranges that miss the other family of the selected pods.
func (a *analysis) oneFamily(said *rule.Access, s *selection) {
	hasOther := func(w *mesh.Workload) bool { return w.SecondAddress.IsValid() || said.IPv4Peers && w.Address.Is6() }
	if said.OneFamily == "" || !slices.ContainsFunc(s.workloads, hasOther) {
		return
	}
	effect := "match none of them"
	if said.Effect == rule.Refuse {
		effect += ", and can evade the DENY rule"
	}
	a.warn(guard.CodeOneFamily, at(said.Origin, said.OneFamily), "add the ranges of the other IP family",
		"the ranges are all of one IP family, but the selected pods have an address of the other: its connections %s", effect)
}

// forms finds another object that says the form of connections for the same workloads: one of them counts. It returns false if the
// object can apply to no workload.
func (a *analysis) forms(said *rule.Access, at rule.Origin, everywhere bool) bool {
	if everywhere && len(said.Labels) > 0 {
		a.warn(mesh.CodeGuardsNothing, at, "move it to the namespace of the workloads", "a PeerAuthentication with a selector has no effect in the root namespace")
		return false
	}
	if ours := a.snapshot.Access.At(a.snapshot.Root()); ours != nil && a.behindOwnRoot() {
		if i := slices.IndexFunc(ours.All, func(o *rule.Access) bool { return o.TLS != nil && len(o.Labels) == 0 }); i >= 0 && ours.All[i].TLS.Mode != "" {
			a.warn(mesh.CodeTwoForms, at, "keep one of them", "%s is mesh-wide too and takes precedence: this one applies only to workloads in namespace %s", ours.All[i].Object, said.Object.Namespace)
		}
	}
	switch oldest, count := a.competitors().equal(said.Labels); {
	case oldest != said.Object:
		a.warn(mesh.CodeTwoForms, at, "keep one of them", "%d PeerAuthentications select the same workloads; this one has no effect: %s is the oldest and applies", count, oldest.Name)
	case a.overridden(said.Labels) != "":
		a.warn(mesh.CodeTwoForms, at, "keep one of them, or select other workloads", "%s", a.overridden(said.Labels))
	case count > 1:
		a.warn(mesh.CodeTwoForms, at, "keep one of them", "%d PeerAuthentications select the same workloads; this one applies", count)
	}
	return true
}

// asked finds a server that cannot be asked.
func (a *analysis) asked(said *rule.Access) {
	at := rule.Origin{Object: said.Object, Path: "spec.provider.name", File: said.File, Line: said.Line}
	server := a.snapshot.Mesh.Authorizer(said.Provider)
	if server == nil {
		a.warn(mesh.CodeNoProvider, at, "add the provider to extensionProviders in MeshSettings", "MeshSettings has no provider %q: all matching traffic is denied", said.Provider)
		return
	}
	host := a.host(server.Server.Host)
	if host != nil {
		if _, ok := host.Port(server.Server.Port); ok {
			a.loopbackAuthorizer(host, at)
			return
		}
	} else if a.coverage.partial && a.hostAbsence(server.Server.Host) != mesh.LevelWarning {
		return
	}
	a.warn(mesh.CodeNoProvider, at, "create the provider's Service, or correct MeshSettings", "provider %q points to %s:%d, which is not a service port in the mesh", said.Provider, server.Server.Host, server.Server.Port)
}

// untold finds rules that ask for the claims of a token where nobody looks at tokens.
func (a *analysis) untold(said *rule.Access, s *selection) {
	at := slices.IndexFunc(said.Rules, func(c rule.Calls) bool { return c.Token.Path != "" })
	if at < 0 || a.assumesWorkloads() || a.coverage.partial {
		return
	}
	w := s.withoutJWT.get(func() *mesh.Workload {
		for _, w := range s.workloads {
			if len(a.authentication(w).Issuers()) == 0 {
				return w
			}
		}
		return nil
	})
	if w != nil {
		a.warn(mesh.CodeNoTokens, said.Rules[at].Token, "apply a RequestAuthentication that selects the workload",
			"no RequestAuthentication selects workload %s, so its requests have no request principal or JWT claims", w.Name.Name)
	}
}

// moved finds exported services whose callers in other clusters are not let in, because the policy names nobody there.
func (a *analysis) moved(said *rule.Access, s *selection) {
	if a.snapshot.Trust == nil || len(a.snapshot.Trust.Members) < 2 {
		return
	}
	exported := s.exported.get(func() []string {
		self, _ := a.snapshot.Trust.Member(a.snapshot.Trust.Self)
		names := map[string]bool{}
		for _, w := range s.workloads {
			for _, service := range a.servicesOf(w) {
				if self != nil && self.Exports(service) && a.leavesMesh(service.Export) {
					names[service.Name.String()] = true
				}
			}
		}
		return slices.Sorted(maps.Keys(names))
	})
	if len(exported) == 0 {
		return
	}
	where := "this cluster"
	if len(a.snapshot.Mesh.Clusters()) > 0 {
		where += " and in meshClusters"
	}
	for i := range said.Rules {
		if m := said.Rules[i].HTTP; m == nil || !slices.ContainsFunc(m.Peers, a.onlyHere) {
			continue
		}
		f := string(a.snapshot.Trust.Federation)
		a.add(mesh.LevelWarning, mesh.CodeOwnClusterOnly, said.Rules[i].Origin, "to allow clients in other clusters, add a principal: "+f+"/ns/<namespace>/sa/<account> for any cluster, or <cluster>."+f+"/… for one cluster",
			"%s is exported, but the rule allows only clients in %s", hint.Several(exported, mostListed), where)
	}
}

// leavesMesh reports whether an export admits a member whose workloads policies do not treat as local.
func (a *analysis) leavesMesh(export *mesh.Export) bool {
	t, local := a.snapshot.Trust, a.snapshot.Mesh.Clusters()
	return len(local) == 0 || slices.ContainsFunc(t.Members, func(m mesh.Member) bool {
		return m.Name != t.Self && mesh.Admits(export.To, m.Name) && !slices.Contains(local, string(m.Name))
	})
}

// onlyHere tells whether a source lets in nobody but workloads of this cluster.
func (a *analysis) onlyHere(s rule.Peer) bool {
	return slices.ContainsFunc(s.Callers, func(c rule.Callers) bool {
		return !c.Not && !slices.ContainsFunc(c.Any, func(one rule.Identity) bool {
			return one.Domain != "" && !a.snapshot.Principals().IsLocal(one.Domain)
		})
	})
}
