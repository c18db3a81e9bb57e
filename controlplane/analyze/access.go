package analyze

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// access finds what is wrong with what is said of calls to workloads.
func (a *analysis) access(said *rule.Access) {
	at := rule.Origin{Object: said.Object, Path: "spec.selector", File: said.File, Line: said.Line}
	everywhere := a.snapshot.IsRoot(said.Object.Namespace)
	if len(said.Labels) == 0 || len(a.doors(said, everywhere)) == 0 {
		a.notRoot(at)
	}
	a.trustDomains(said)
	if said.TLS != nil {
		a.forms(said, at, everywhere)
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
	if said.Effect == rule.Ask && a.snapshot.Services.Len() > 0 {
		a.asked(said)
	}
	if said.Shared != nil && !a.unknowable(said.Shared.Server.Host) {
		a.counter(said.Shared)
	}
	if a.snapshot.Workloads.Len() == 0 {
		return // files that are checked alone, or a cluster in which nothing runs yet
	}
	chosen := a.chosen(said, everywhere)
	if len(chosen) == 0 {
		a.warn(mesh.CodeGuardsNothing, at, "correct the labels or the namespace; list workloads with kubectl get pods -A --show-labels, or in the demo with isthmus get workloadentry -A", "the policy selects none of %d workloads", a.snapshot.Workloads.Len())
		return
	}
	doors := a.doors(said, everywhere)
	if said.Effect != "" {
		a.onlyHTTP(said, chosen, doors)
		a.untold(said, everywhere)
	}
	if said.Effect == rule.Admit {
		a.strangers(said, doors)
		a.moved(said, chosen)
	}
}

// forms finds another object that says the form of connections for the same workloads: one of them counts.
func (a *analysis) forms(said *rule.Access, at rule.Origin, everywhere bool) {
	if everywhere && len(said.Labels) > 0 {
		a.warn(mesh.CodeGuardsNothing, at, "move it to the namespace of the workloads", "a PeerAuthentication with a selector has no effect in the root namespace")
		return
	}
	gate := a.snapshot.Access.At(said.Object.Namespace)
	if gate == nil {
		return
	}
	if ours := a.snapshot.Access.At(a.snapshot.Root()); ours != nil && a.behindOwnRoot() {
		if i := slices.IndexFunc(ours.All, func(o *rule.Access) bool { return o.TLS != nil && len(o.Labels) == 0 }); i >= 0 && ours.All[i].TLS.Mode != "" {
			a.warn(mesh.CodeTwoForms, at, "keep one of them", "%s is mesh-wide too and takes precedence: this one applies only to workloads in namespace %s", ours.All[i].Object, said.Object.Namespace)
		}
	}
	var same []*rule.Access
	for _, o := range gate.All {
		if o.TLS != nil && maps.Equal(o.Labels, said.Labels) {
			same = append(same, o)
		}
	}
	if len(same) < 2 {
		return
	}
	effect := "this one applies"
	if same[0].Object != said.Object {
		effect = "this one has no effect: " + same[0].Object.Name + " is the oldest and applies"
	}
	a.warn(mesh.CodeTwoForms, at, "keep one of them", "%d PeerAuthentications select the same workloads; %s", len(same), effect)
}

// chosen are the services of the workloads that an object selects, each once, by name.
func (a *analysis) chosen(said *rule.Access, everywhere bool) []*mesh.Service {
	found := map[mesh.ServiceName]*mesh.Service{}
	none := &mesh.Service{}
	for name, w := range a.snapshot.Workloads.All() {
		if !said.Applies(w, everywhere) {
			continue
		}
		found[none.Name] = none
		if serving := a.snapshot.Serving.At(name); serving != nil {
			for _, s := range serving.Services {
				found[s.Name] = s
			}
		}
	}
	var out []*mesh.Service
	for _, name := range slices.SortedFunc(maps.Keys(found), func(x, y mesh.ServiceName) int { return strings.Compare(x.String(), y.String()) }) {
		out = append(out, found[name])
	}
	return out
}

// onlyHTTP finds rules that ask of a request what a TCP port does not know.
func (a *analysis) onlyHTTP(said *rule.Access, chosen []*mesh.Service, doors []*mesh.Workload) {
	ports := a.passing(doors)
	for _, s := range chosen {
		for _, p := range s.Ports {
			if !p.Protocol.IsHTTP() {
				ports = append(ports, fmt.Sprintf("%d of %s", p.Number, s.Name))
			}
		}
	}
	if len(ports) == 0 {
		return
	}
	if said.Effect == rule.Ask && slices.ContainsFunc(said.Rules, func(c rule.Calls) bool { return c.TCP != nil }) {
		a.warn(mesh.CodeAsksHTTP, said.Origin, "limit the policy to HTTP ports with to.operation.ports", "port %s is TCP, and external authorization supports only HTTP and gRPC: matching connections are denied", strings.Join(ports, ", "))
	}
	for i := range said.Rules {
		if r := &said.Rules[i]; r.Unknowable.Path != "" {
			effect := "the rule allows nothing on that port"
			if r.TCP != nil {
				effect = "on that port the rule ignores the field, so it matches more connections"
			}
			a.warn(mesh.CodeHTTPOnly, r.Unknowable, "limit the rule to HTTP ports with to.operation.ports, and add a separate rule for TCP ports", "the field applies only to HTTP, and port %s is TCP: %s", strings.Join(ports, ", "), effect)
		}
	}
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
			return
		}
	}
	a.warn(mesh.CodeNoProvider, at, "create the provider's Service, or correct MeshSettings", "provider %q points to %s:%d, which is not a service port in the mesh", said.Provider, server.Server.Host, server.Server.Port)
}

// untold finds rules that ask for the claims of a token where nobody looks at tokens.
func (a *analysis) untold(said *rule.Access, everywhere bool) {
	at := slices.IndexFunc(said.Rules, func(c rule.Calls) bool { return c.Token.Path != "" })
	if at < 0 {
		return
	}
	for name, w := range a.snapshot.Workloads.All() {
		if !said.Applies(w, everywhere) || len(build.Guard(a.snapshot, w).Issuers()) > 0 {
			continue
		}
		a.warn(mesh.CodeNoTokens, said.Rules[at].Token, "apply a RequestAuthentication that selects the workload",
			"no RequestAuthentication selects workload %s, so its requests have no request principal or JWT claims", name.Name)
		return
	}
}

// moved finds exported services whose callers in other clusters are not let in, because the policy names nobody there.
func (a *analysis) moved(said *rule.Access, chosen []*mesh.Service) {
	if a.snapshot.Trust == nil || len(a.snapshot.Trust.Members) < 2 {
		return
	}
	self, _ := a.snapshot.Trust.Member(a.snapshot.Trust.Self)
	var exported []string
	for _, s := range chosen {
		if self != nil && self.Exports(s) {
			exported = append(exported, s.Name.String())
		}
	}
	if len(exported) == 0 {
		return
	}
	for i := range said.Rules {
		if m := said.Rules[i].HTTP; m == nil || !slices.ContainsFunc(m.Peers, a.onlyHere) {
			continue
		}
		f := string(a.snapshot.Trust.Federation)
		a.add(mesh.LevelWarning, mesh.CodeOwnClusterOnly, said.Rules[i].Origin, "to allow clients in other clusters, add a principal: "+f+"/ns/<namespace>/sa/<account> for any cluster, or <cluster>."+f+"/… for one cluster",
			"%s is exported, but the rule allows only clients in this cluster", strings.Join(exported, ", "))
	}
}

// onlyHere tells whether a source lets in nobody but workloads of this cluster.
func (a *analysis) onlyHere(s rule.Peer) bool {
	return slices.ContainsFunc(s.Callers, func(c rule.Callers) bool {
		return !c.Not && !slices.ContainsFunc(c.Any, func(one rule.Identity) bool {
			return one.Domain != "" && !a.snapshot.Principals().IsLocal(one.Domain)
		})
	})
}
