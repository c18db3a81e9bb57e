package translate

import (
	"maps"
	"slices"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	setfilterstatev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/admission"
)

// peerKey is the filter state that holds the client's URI SANs. Rules match the whole of it: with two SANs in a
// certificate it is a list and matches nothing, where Envoy's own principal matcher would take either.
const peerKey = "isthmus.peer"

// callers are who may call an application's port. They name no member that nobody named: whoever joins or leaves changes
// no chain and no route, because the anchor says who is a member. A chain that changes costs its connections.
type callers struct {
	// any member of the federation.
	any bool
	// clusters that may call, where not any may: the own one and those an export names, members or not.
	clusters []mesh.ClusterName
	// refused may not, although an earlier anchor let them in and their connections live on. Rules of routes alone have them:
	// in a chain they would cost the connections of everybody else. There the agent closes theirs (report.go).
	refused []mesh.ClusterName
	// links are the trust domains of others whose workloads may call.
	links []mesh.Link
	// istio is the trust domain of Istio's sidecars in this cluster, if they may call.
	istio mesh.TrustDomain
	// onlyTLS12 makes the handshakes of our own proxies fail; see [inbound.lateIstio].
	onlyTLS12 bool
	// noEdge denies edge proxies, except those among edges, which may be nil.
	noEdge bool
	edges  *callers
}

// callers may be any member where one of the services is exported without a list, but those refused.
func (v *view) callers(services []*mesh.Service, refused []mesh.ClusterName) callers {
	return v.callersAt(false, services, refused)
}

// callersAt is [view.callers] for a port that requires an identity if strict is set.
func (v *view) callersAt(strict bool, services []*mesh.Service, refused []mesh.ClusterName) callers {
	names := map[mesh.ClusterName]bool{}
	self, _ := v.trust.Member(v.self)
	exports := slices.DeleteFunc(slices.Clone(services), func(s *mesh.Service) bool { return self == nil || !self.Exports(s) })
	c := callers{links: v.linked(exports), istio: v.istio}
	accepting := slices.DeleteFunc(slices.Clone(exports), func(s *mesh.Service) bool { return !admission.EdgeAdmitted(s.Export, strict) })
	c.noEdge = len(accepting) < len(exports)
	if c.noEdge && len(accepting) > 0 {
		c.edges = new(v.callers(accepting, refused))
	}
	for _, svc := range exports {
		if len(svc.Export.To) == 0 {
			c.any, c.refused = true, slices.Sorted(slices.Values(refused))
			return c
		}
		for _, to := range svc.Export.To {
			names[to] = to != v.self && !slices.Contains(refused, to)
		}
	}
	c.clusters = []mesh.ClusterName{v.self}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if names[name] {
			c.clusters = append(c.clusters, name)
		}
	}
	return c
}

// linked are the links that may call one of the exports.
func (v *view) linked(exports []*mesh.Service) []mesh.Link {
	return slices.DeleteFunc(slices.Clone(v.trust.Links), func(l mesh.Link) bool { return !slices.ContainsFunc(exports, l.Calls) })
}

// callerRegex matches the identities of the callers' workloads; those refused are among them.
func (v *view) callerRegex(c callers) string {
	all := v.identityRegex(c.clusters)
	if c.any {
		all = v.memberRegex()
	}
	for _, l := range c.links {
		all += "|" + linkRegex(l)
	}
	if c.istio != "" {
		all += "|" + workloadsOf(c.istio)
	}
	return all
}

// callerIdentities are those that callerRegex matches; see patternOf.
func (v *view) callerIdentities(c callers) []string {
	const workload = "/ns/*/sa/*"
	var out []string
	for _, name := range c.clusters {
		out = append(out, string(mesh.TrustDomainOf(name, v.trust.Federation))+workload)
	}
	if c.any {
		out = []string{"+." + string(v.trust.Federation) + workload}
	}
	for _, l := range c.links {
		out = append(out, string(l.TrustDomain)+"/**")
	}
	if c.istio != "" {
		out = append(out, string(c.istio)+workload)
	}
	return out
}

// CallersPolicy names the RBAC policy that every sidecar has, which enforces a ServiceExport's list of allowed clusters.
const CallersPolicy = "callers"

// rbac allows the callers' workloads and nobody else.
func (v *view) rbac(c callers) *rbacv3.RBAC {
	policies := map[string]*rbacv3.Policy{}
	if c.istio != "" {
		policies[istioKey], c.istio = istioPolicy(c.istio), ""
	}
	principal := peer(v.callerRegex(c))
	ids := []*rbacv3.Principal{principal}
	deny := func(re string) {
		ids = append(ids, &rbacv3.Principal{Identifier: &rbacv3.Principal_NotId{NotId: peer(re)}})
	}
	if len(c.refused) > 0 {
		deny(v.identityRegex(c.refused))
	}
	if c.noEdge {
		ids = append(ids, noEdgeExcept(v.acceptedEdges(c)))
	}
	if len(ids) > 1 {
		principal = &rbacv3.Principal{Identifier: &rbacv3.Principal_AndIds{AndIds: &rbacv3.Principal_Set{Ids: ids}}}
	}
	policies[CallersPolicy] = &rbacv3.Policy{
		Permissions: []*rbacv3.Permission{{Rule: &rbacv3.Permission_Any{Any: true}}},
		Principals:  []*rbacv3.Principal{principal},
	}
	return &rbacv3.RBAC{Action: rbacv3.RBAC_ALLOW, Policies: policies}
}

// peer matches the whole of the client's URI SANs.
func peer(re string) *rbacv3.Principal {
	return &rbacv3.Principal{Identifier: &rbacv3.Principal_FilterState{FilterState: peerMatch(re)}}
}

func peerMatch(re string) *matcherv3.FilterStateMatcher {
	return &matcherv3.FilterStateMatcher{Key: peerKey, Matcher: &matcherv3.FilterStateMatcher_StringMatch{StringMatch: regex(re)}}
}

// setPeer stores the client's URI SANs, all of them.
func setPeer() []*setfilterstatev3.FilterStateValue {
	peer := stateValue(peerKey, "%DOWNSTREAM_PEER_URI_SAN%")
	peer.FactoryKey = "envoy.string"
	return []*setfilterstatev3.FilterStateValue{peer}
}
