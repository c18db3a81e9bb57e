package config

import (
	"slices"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	security "istio.io/api/security/v1beta1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/guard"
)

// Notes of the table.
const (
	callerNote = "`cluster.local/…`, a namespace, a service account and `*` name no trust domain. As an allowing value, each matches only workloads in this cluster, unless [a setting widens it](../security.md#names-in-policies). As a denying value, it matches workloads in any cluster. It also matches a plaintext client, unless a PeerAuthentication makes the port PERMISSIVE or the list has `*`."
	onlyHTTP   = "HTTP only: on a TCP port, an ALLOW rule with this field matches nothing, and a DENY rule ignores the field."
)

// authorizationPolicyFields says what is done with each field of security.istio.io AuthorizationPolicy.
var authorizationPolicyFields = fieldTable(targetFields, []field{
	{path: "spec.selector.matchLabels", note: "Without a selector, the object applies to every workload in its namespace. In the root namespace it applies to all namespaces.", test: "rule TestGuardOf"},
	{path: "spec.action", standard: "ALLOW", note: "ALLOW and DENY policies with the annotation `istio.io/dry-run: \"true\"` only count and log what they would deny. AUDIT writes matching requests to the sidecar's log and does not affect the decision. CUSTOM uses external authorization for HTTP requests, and denies matching connections on TCP ports.", test: "translate TestWhoMayCall"},
	{path: "spec.provider.name", note: "A provider in `extensionProviders` of MeshSettings. Only with action CUSTOM. If the provider does not exist, matching traffic is denied.", test: "translate TestAsk"},
	{path: "spec.rules.from.source.principals", note: "`<cluster>.<federation>/…` matches one cluster, and `<federation>/…` matches any member. " + callerNote, test: "translate TestWhoIsMeant"},
	{path: "spec.rules.from.source.notPrincipals", note: "See `principals`.", test: "translate TestWhoIsMeant"},
	{path: "spec.rules.from.source.requestPrincipals", note: "`<issuer>/<subject>` of a JWT that a RequestAuthentication has verified. An allowing value is split into issuer and subject at its last slash. A denying value matches if a split at any of its slashes does. " + onlyHTTP, test: "explain TestConditions"},
	{path: "spec.rules.from.source.notRequestPrincipals", note: "See `requestPrincipals`.", test: "explain TestConditions"},
	{path: "spec.rules.from.source.namespaces", note: callerNote, test: "translate TestWhoIsMeant"},
	{path: "spec.rules.from.source.notNamespaces", note: "See `namespaces`.", test: "translate TestWhoIsMeant"},
	{path: "spec.rules.from.source.serviceAccounts", note: callerNote, test: "translate TestWhoIsMeant"},
	{path: "spec.rules.from.source.notServiceAccounts", note: "See `serviceAccounts`.", test: "translate TestWhoIsMeant"},
	{path: "spec.rules.from.source.trustDomains", note: "`<federation>` matches any member. " + callerNote, test: "translate TestWhoIsMeant"},
	{path: "spec.rules.from.source.notTrustDomains", note: "See `trustDomains`.", test: "translate TestWhoIsMeant"},
	{path: "spec.rules.from.source.ipBlocks", note: "The peer address of the connection. For clients in other clusters, this is the local east-west gateway. An allowing list without a `/0` therefore matches only clients without an identity, and those that [count as this cluster's](../security.md#names-in-policies). A denying `0.0.0.0/0` also matches every IPv6 address.", test: "explain TestConditions"},
	{path: "spec.rules.from.source.notIpBlocks", note: "See `ipBlocks`.", test: "explain TestConditions"},
	{path: "spec.rules.from.source.remoteIpBlocks", note: "The last address in `x-forwarded-for`, which the client can forge. If a request lacks that header, the field matches the peer address. A denying `0.0.0.0/0` also matches every IPv6 address.", test: "explain TestConditions"},
	{path: "spec.rules.from.source.notRemoteIpBlocks", note: "See `remoteIpBlocks`.", test: "explain TestConditions"},
	{path: "spec.rules.to.operation.hosts", note: "Case-insensitive. A denying value also matches the host with a trailing dot, and with any port unless it names one. " + onlyHTTP, test: "explain TestConditions"},
	{path: "spec.rules.to.operation.notHosts", note: "See `hosts`.", test: "explain TestConditions"},
	{path: "spec.rules.to.operation.ports", note: "The workload's port, not the Service port.", test: "explain TestConditions"},
	{path: "spec.rules.to.operation.notPorts", note: "See `ports`.", test: "explain TestConditions"},
	{path: "spec.rules.to.operation.methods", note: "A denying value is case-insensitive. CONNECT requests are denied unless an ALLOW rule lists that method. " + onlyHTTP, test: "explain TestConditions"},
	{path: "spec.rules.to.operation.notMethods", note: "See `methods`.", test: "explain TestConditions"},
	{path: "spec.rules.to.operation.paths", note: "Matched without the query string, after dot segments are resolved. `{*}` and `{**}` work as in Istio. A denying value ignores case, trailing slashes, `;parameters` and percent-encoding, and its slashes also match repeated slashes and backslashes. A workload with a rule on paths denies [hidden dot segments](http.md#hidden-dot-segments). " + onlyHTTP, test: "explain TestConditions"},
	{path: "spec.rules.to.operation.notPaths", note: "See `paths`.", test: "explain TestConditions"},
	{path: "spec.rules.when.key", note: "`request.headers[NAME]`, `source.ip`, `remote.ip`, `source.namespace`, `source.principal`, `source.serviceAccount`, `source.trustDomain`, `destination.ip`, `destination.port`, `connection.sni`. From a verified JWT: `request.auth.principal`, `request.auth.audiences`, `request.auth.presenter`, `request.auth.claims[NAME]`, `request.auth.claims[NAME][INNER]`.",
		test: "explain TestConditions"},
	{path: "spec.rules.when.values", note: "Matched like the corresponding `source` or `operation` field. If a request repeats a header, a value needs to match only one of the lines, and a denying value only one of their comma-separated items. A denying value for `connection.sni`, or for the header `host`, `:authority`, `:method` or `:path`, matches the same spellings as in `hosts`, `methods` or `paths`. An allowing one is case-sensitive.", test: "explain TestConditions"},
	{path: "spec.rules.when.notValues", test: "explain TestConditions",
		note: "See `values`. In both, a denying value for a header also covers the [other spellings](http.md#header-spellings) of its name."},
})

// piece is one condition of a rule: its values are alternatives. Either it names callers, or it is a principal or a permission.
type piece struct {
	at      []any
	callers *rule.Callers
	who     *rbacv3.Principal
	what    *rbacv3.Permission
	http    bool // only requests have it
	token   bool // and of them those with a token
	// local is set for source addresses that let clients in, and so mean only this cluster's; see [policy.byCluster].
	local bool
}

// condition is how the values of a field or key are read. One of the functions is set.
type condition struct {
	http   bool
	token  bool
	ip     string // the attribute, if its values are IP ranges
	caller func(value string) (rule.Identity, string)
	who    func(value string, wide bool) (*rbacv3.Principal, string)
	what   func(value string, wide bool) (*rbacv3.Permission, string)
	// respelled is set if a denying value also matches spellings that clients can send.
	respelled bool
}

// lowerAuthorizationPolicy makes the rules of one AuthorizationPolicy.
func lowerAuthorizationPolicy(m *maker, spec *security.AuthorizationPolicy) *rule.Object {
	a := &rule.Access{Origin: m.origin(), Since: m.item.Created, Labels: m.selected(spec.GetSelector().GetMatchLabels(), "spec", "selector", "matchLabels")}
	a.Effect = map[security.AuthorizationPolicy_Action]rule.Effect{
		security.AuthorizationPolicy_ALLOW: rule.Admit, security.AuthorizationPolicy_DENY: rule.Refuse, security.AuthorizationPolicy_AUDIT: rule.Report,
		security.AuthorizationPolicy_CUSTOM: rule.Ask,
	}[spec.Action]
	a.Provider = spec.GetProvider().GetName()
	switch {
	case a.Effect == rule.Ask && a.Provider == "":
		m.invalid([]any{"spec"}, "action CUSTOM requires a provider")("set provider.name to a provider in extensionProviders of MeshSettings")
	case a.Effect != rule.Ask && spec.ActionDetail != nil:
		m.invalid([]any{"spec", "provider"}, "provider is allowed only with action CUSTOM")("set action: CUSTOM, or remove provider")
	}
	p := &policy{maker: m, effect: a.Effect}
	for i, r := range spec.Rules {
		a.Rules = append(a.Rules, p.calls(r, "spec", "rules", i))
	}
	a.SNI, a.Paths, a.Denied = p.sni, p.paths, p.denied
	a.OneFamily, a.IPv4Peers = p.oneFamily()
	a.Unspelled, a.Respelled = p.unspelled, p.respelled
	if len(spec.Rules) == 0 && a.Effect != rule.Admit {
		m.info(mesh.CodeNoRule, []any{"spec"}, "the policy has no rules, so it matches no traffic and has no effect")("add rules; an empty rule, {}, matches all traffic")
	}
	a.Effect = m.dryRun(a.Effect)
	return &rule.Object{Name: m.item.ID(), Access: a, Source: m.whole}
}

// policy lowers the rules of one object.
type policy struct {
	*maker
	denied []guard.List
	ranges []ipRange
	effect rule.Effect
	sni    bool
	paths  bool
	// unspelled is [rule.Access.Unspelled].
	unspelled []string
	respelled rule.Origin
	// ignored are the paths of conditions that already have a warning.
	ignored []string
}

func (p *policy) calls(r *security.Rule, at ...any) rule.Calls {
	out := rule.Calls{Origin: p.origin(at...)}
	below := func(steps ...any) []any { return append(slices.Clone(at), steps...) }
	p.filled(at)
	var always []piece
	for i, c := range r.GetWhen() {
		always = append(always, p.when(c, below("when", i))...)
	}
	var sources, operations, tunnels [][]piece
	for i, from := range r.GetFrom() {
		sources = append(sources, slices.Concat(always, p.source(from.GetSource(), below("from", i, "source"))))
	}
	for i, to := range r.GetTo() {
		operations = append(operations, slices.Concat(always, p.operation(to.GetOperation(), below("to", i, "operation"))))
		if slices.Contains(to.GetOperation().GetMethods(), "CONNECT") {
			tunnels = append(tunnels, operations[i])
		}
	}
	if len(sources) == 0 {
		sources = [][]piece{always}
	}
	sources = p.byCluster(sources)
	if len(operations) == 0 {
		operations = [][]piece{always}
	}
	for _, x := range slices.Concat(slices.Concat(sources...), slices.Concat(operations...)) {
		if x.http && out.Unknowable.Path == "" {
			out.Unknowable = p.origin(x.at...)
		}
		if x.token && out.Token.Path == "" {
			out.Token = p.origin(x.at...)
		}
	}
	if p.effect == rule.Ask && out.Token.Path != "" {
		sources, operations, out.Token = p.withoutJWT(sources), p.withoutJWT(operations), rule.Origin{}
	}
	if tunnels != nil {
		out.Connect = meant(sources, tunnels)
	}
	out.HTTP = meant(sources, operations)
	if out.TCP = out.HTTP; out.Unknowable.Path != "" {
		// What lets in has to know all that is asked. What keeps out does so, although it cannot know everything.
		if out.TCP = nil; p.effect != rule.Admit {
			out.TCP = meant(known(sources), known(operations))
		}
	}
	return out
}

// filled refuses empty lists and empty parts: the API takes them for "any", and who writes them means "none".
func (p *policy) filled(at []any) {
	var look func(at []any)
	look = func(at []any) {
		n, _ := p.locate(at)
		for i := 0; i+1 < len(n.Content) && n.Kind == mappingNode; i += 2 {
			below := append(slices.Clone(at), n.Content[i].Value)
			v := n.Content[i+1]
			if len(v.Content) == 0 && (v.Kind == mappingNode || v.Kind == sequenceNode || v.Tag == "!!null") {
				p.invalid(below, "the field is empty, and an empty field matches everything")("add values, or remove the field to match everything")
			}
			for j := range v.Content {
				if v.Kind == sequenceNode && v.Content[j].Kind == mappingNode {
					if len(v.Content[j].Content) == 0 {
						p.invalid(append(slices.Clone(below), j), "the field is empty, and an empty field matches everything")("add values, or remove the field to match everything")
					}
					look(append(slices.Clone(below), j))
				}
			}
			if v.Kind == mappingNode {
				look(below)
			}
		}
	}
	look(at)
}

// withoutJWT removes the JWT conditions of a CUSTOM rule. External authorization runs before JWT verification, so they
// could never match, and requests would bypass the authorizer. Istio rejects such a policy; earlier releases stored it.
func (p *policy) withoutJWT(all [][]piece) [][]piece {
	out := make([][]piece, len(all))
	for i, pieces := range all {
		for _, x := range pieces {
			if !x.token {
				out[i] = append(out[i], x)
			} else if path := p.origin(x.at...).Path; !slices.Contains(p.ignored, path) {
				p.ignored = append(p.ignored, path)
				n, _ := p.locate(x.at)
				p.r.at(n, p.item.ID().String()).level(mesh.LevelWarning, mesh.CodeNoEffect, "", path,
					"a CUSTOM policy runs before JWT verification, so this condition is ignored and the external authorizer checks the request whether or not it matches")(
					"move the condition to an ALLOW or DENY policy")
			}
		}
	}
	return out
}

// known leaves out what only requests have.
func known(all [][]piece) [][]piece {
	out := make([][]piece, len(all))
	for i, pieces := range all {
		out[i] = slices.DeleteFunc(slices.Clone(pieces), func(x piece) bool { return x.http })
	}
	return out
}

// meant puts a rule together: any source and any operation, of each all conditions.
func meant(sources, operations [][]piece) *rule.Meant {
	out, policy := &rule.Meant{}, &rbacv3.Policy{}
	for _, pieces := range operations {
		var all []*rbacv3.Permission
		for _, x := range pieces {
			if x.what != nil {
				all = append(all, x.what)
			}
		}
		if len(all) == 0 {
			all = []*rbacv3.Permission{{Rule: &rbacv3.Permission_Any{Any: true}}}
		}
		policy.Permissions = append(policy.Permissions, &rbacv3.Permission{Rule: &rbacv3.Permission_AndRules{AndRules: &rbacv3.Permission_Set{Rules: all}}})
	}
	out.What = rule.Encode(policy)
	for _, pieces := range sources {
		source, rest := rule.Peer{}, &rbacv3.Principal_Set{}
		for _, x := range pieces {
			if x.callers != nil {
				source.Callers = append(source.Callers, *x.callers)
			}
			if x.who != nil {
				rest.Ids = append(rest.Ids, x.who)
			}
		}
		if len(source.Callers)+len(rest.Ids) == 0 {
			rest.Ids = []*rbacv3.Principal{{Identifier: &rbacv3.Principal_Any{Any: true}}}
		}
		source.Rest = rule.Encode(rest)
		out.Peers = append(out.Peers, source)
	}
	return out
}

// values reads the values of one condition, and those that it excludes.
func (p *policy) values(c condition, values, not []string, at, notAt []any) []piece {
	var out []piece
	for _, side := range []struct {
		values []string
		at     []any
		not    bool
	}{{values, at, false}, {not, notAt, true}} {
		if c.ip != "" && p.keepsOut(side.not) {
			side.values = withEveryFamily(side.values)
		}
		p.noteRanges(c.ip, side.values, side.at)
		if len(side.values) > 0 {
			out = append(out, p.one(c, side.values, side.not, side.at))
		}
	}
	return out
}

// keepsOut reports whether a match denies: what a refusal means, and what an admission excludes.
func (p *policy) keepsOut(not bool) bool { return (p.effect != rule.Admit) != not }

// one reads values, of which one has to match, or none for not.
func (p *policy) one(c condition, values []string, not bool, at []any) piece {
	x, wide := piece{at: at, http: c.http, token: c.token}, p.keepsOut(not)
	x.local = c.ip == "source" && !wide && !slices.ContainsFunc(values, isEveryAddress)
	if wide && c.respelled && p.respelled.Path == "" {
		p.respelled = p.origin(at...)
	}
	callers := &rule.Callers{Not: not, Wide: wide}
	var who []*rbacv3.Principal
	var what []*rbacv3.Permission
	for i, v := range values {
		problem := ""
		switch {
		case v == "":
			problem = "the value is empty"
		case len(v) > maxLiteral:
			p.invalid(append(slices.Clone(at), i), "the value is %d bytes, the limit is %d", len(v), maxLiteral)(
				"match its beginning, followed by *")
		case c.caller != nil:
			var caller rule.Identity
			caller, problem = c.caller(v)
			callers.Any = append(callers.Any, caller)
		case c.who != nil:
			var id *rbacv3.Principal
			id, problem = c.who(v, wide)
			who = append(who, id)
		default:
			var permission *rbacv3.Permission
			permission, problem = c.what(v, wide)
			what = append(what, permission)
		}
		if problem != "" {
			p.invalid(append(slices.Clone(at), i), "%q: %s", v, problem)
		}
	}
	switch {
	case c.caller != nil:
		x.callers = callers
	case c.who != nil:
		x.who = &rbacv3.Principal{Identifier: &rbacv3.Principal_OrIds{OrIds: &rbacv3.Principal_Set{Ids: who}}}
		if not {
			x.who = &rbacv3.Principal{Identifier: &rbacv3.Principal_NotId{NotId: x.who}}
		}
	default:
		if wide && len(what) > 0 && (what[0].GetDestinationPort() != 0 || what[0].GetHeader().GetName() == ":authority") {
			p.denied = append(p.denied, guard.List{Path: p.path(at...), Hosts: what[0].GetHeader() != nil, Values: values})
		}
		x.what = &rbacv3.Permission{Rule: &rbacv3.Permission_OrRules{OrRules: &rbacv3.Permission_Set{Rules: what}}}
		if not {
			x.what = &rbacv3.Permission{Rule: &rbacv3.Permission_NotRule{NotRule: x.what}}
		}
	}
	return x
}
