package translate

import (
	"regexp"
	"slices"
	"strings"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	streamv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stream/v3"
	httprbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	rbacnetv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/rbac/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/envoyfilter"
)

// effects are what policies do to calls, in the order in which they are asked, each with its filter. The lists of exports are
// asked before (rbac.go): both have to let a call in.
var effects = []struct {
	effect rule.Effect
	filter string
	action rule.Fragment
	// dryRun is the effect whose policies are the filter's shadow rules, and prefix names their results.
	dryRun rule.Effect
	prefix string
}{
	{effect: rule.Report, filter: "isthmus.report", action: rule.Encode(&rbacv3.RBAC{Action: rbacv3.RBAC_LOG})},
	{rule.Refuse, refuseFilter, refuseAction, rule.DryRunRefuse, dryRunDenyPrefix},
	{rule.Admit, admitFilter, admitAction, rule.DryRunAdmit, dryRunAllowPrefix},
}

const refuseFilter, admitFilter = "isthmus.refuse", "isthmus.admit"

var (
	refuseAction = rule.Encode(&rbacv3.RBAC{Action: rbacv3.RBAC_DENY})
	admitAction  = rule.Encode(&rbacv3.RBAC{Action: rbacv3.RBAC_ALLOW})
)

// Fields that the linker writes.
var (
	rbacPolicies = number(&rbacv3.RBAC{}, "policies")
	policyWho    = number(&rbacv3.Policy{}, "principals")
	allOfWho     = number(&rbacv3.Principal{}, "and_ids")
	idsOfSet     = number(&rbacv3.Principal_Set{}, "ids")
	perRouteRBAC = number(&httprbacv3.RBACPerRoute{}, "rbac")
	filterRules  = number(&httprbacv3.RBAC{}, "rules")
	networkRules = number(&rbacnetv3.RBAC{}, "rules")
	networkStat  = number(&rbacnetv3.RBAC{}, "stat_prefix")

	networkShadowRules  = number(&rbacnetv3.RBAC{}, "shadow_rules")
	networkShadowPrefix = number(&rbacnetv3.RBAC{}, "shadow_rules_stat_prefix")
)

// accessFilters ask for the policies of a route, and cost nothing where it has none: a policy that comes or goes changes the
// route, and no connection.
func accessFilters() []rule.Filter {
	// Istio's order: a JWT that the external authorizer adds is verified, and policies see its claims.
	out := []rule.Filter{chainFilter(askFilter), chainFilter(tokensFilter)}
	for _, e := range effects {
		// The prefix keeps what it says of a request apart from what the lists of exports say, see refused.
		f := httpFilter(e.filter, &httprbacv3.RBAC{RulesStatPrefix: string(e.effect) + ".", ShadowRulesStatPrefix: e.prefix})
		f.Disabled = true
		out = append(out, rule.Filter{Place: rule.AuthorizationPlace, HTTP: f})
	}
	return append(out, chainFilter(limitFilter))
}

// accessOfRoute is what a route to these services asks of these filters; atGateway says that routes are chosen by paths, and by
// what tokens say.
func (v *view) accessOfRoute(g rule.Guard, services []*mesh.Service, atGateway bool, more *envoyfilter.Applied) map[string]*anypb.Any {
	out := map[string]*anypb.Any{}
	for _, e := range effects {
		enforced, shadow := v.rules(g.Of(e.effect), e.action, asRequest), v.rules(dryRunOf(g, e.dryRun), e.action, asRequest)
		if e.effect == rule.Refuse && (atGateway || judgesPaths(g)) {
			enforced = slices.Concat(enforced, denyDotSegments)
		}
		if enforced != nil || shadow != nil {
			out[e.filter] = perRoute(enforced, shadow)
		}
	}
	var verifies []*corev3.TypedExtensionConfig
	if issuers := g.Issuers(); len(issuers) > 0 {
		verifies = append(withoutClaimHeaders(issuers), tokens(issuers, atGateway))
	}
	for name, filters := range map[string][]*corev3.TypedExtensionConfig{
		askFilter:    slices.Concat(inserted(more, envoyfilter.First), v.asking(g), inserted(more, envoyfilter.AfterAuthorizer)),
		tokensFilter: slices.Concat(verifies, inserted(more, envoyfilter.AfterJWT)),
		limitFilter:  slices.Concat(inserted(more, envoyfilter.AfterPolicies), limits(g, services)),
	} {
		if len(filters) > 0 {
			out[name] = chainOf(filters...)
		}
	}
	return out
}

// withoutPolicies overrides accessOfRoute for a route that only sends the client elsewhere.
func withoutPolicies() map[string]*anypb.Any {
	off := pack(&routev3.FilterConfig{Disabled: true})
	out := map[string]*anypb.Any{askFilter: off, tokensFilter: off, limitFilter: off}
	for _, e := range effects {
		out[e.filter] = pack(&httprbacv3.RBACPerRoute{})
	}
	return out
}

// perRoute is a route's configuration of an RBAC filter. Either set of rules may be nil.
func perRoute(enforced, shadow rule.Fragment) *anypb.Any {
	l := &linker{}
	at := l.open(perRouteRBAC)
	if enforced != nil {
		l.message(filterRules, enforced)
	}
	if shadow != nil {
		l.message(shadowRules, shadow)
	}
	l.close(at)
	return encoded(&httprbacv3.RBACPerRoute{}, l.out)
}

// accessOfConnections returns the filters that apply policies to whole connections. g is narrowed to the chain's ports, see
// [connectionGuard].
func (v *view) accessOfConnections(g rule.Guard, stat string) []*listenerv3.Filter {
	var out []*listenerv3.Filter
	for _, e := range effects {
		all := g.Of(e.effect)
		if e.effect == rule.Refuse {
			all = refusing(g)
		}
		shadow := dryRunOf(g, e.dryRun)
		if len(all)+len(shadow) == 0 {
			continue
		}
		l := &linker{}
		l.text(networkStat, stat)
		if len(all) > 0 {
			l.message(networkRules, v.rules(all, e.action, asConnection))
		}
		if len(shadow) > 0 {
			l.message(networkShadowRules, v.rules(shadow, e.action, asConnection))
			l.text(networkShadowPrefix, e.prefix)
		}
		out = append(out, &listenerv3.Filter{Name: e.filter, ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: encoded(&rbacnetv3.RBAC{}, l.out)}})
	}
	return out
}

// requestPolicyLogs log the requests that AUDIT and dry-run policies match. Every connection manager with policies has them, so
// that the first such policy changes only routes.
func requestPolicyLogs(calls side) []*accesslogv3.AccessLog { return policyLogs(requestLine, calls) }

// connectionPolicyLogs returns the same logs for connections, or nil if no policy needs them.
func connectionPolicyLogs(g rule.Guard, calls side) []*accesslogv3.AccessLog {
	if !slices.ContainsFunc(g.Said, onlyLogs) {
		return nil
	}
	return policyLogs(connectionLine, calls)
}

func policyLogs(what string, calls side) []*accesslogv3.AccessLog {
	hinted := &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_BoolMatch{BoolMatch: true}}
	return append(dryRunLogs(what, calls), policyLog("isthmus.audit", "audit", what, "envoy.common", "access_log_hint", hinted))
}

// policyLog logs the requests or connections for which a filter has set a metadata key to a value.
func policyLog(name, heading, what, filter, key string, value *matcherv3.ValueMatcher) *accesslogv3.AccessLog {
	hint := &matcherv3.MetadataMatcher{
		Filter: filter, Path: []*matcherv3.MetadataMatcher_PathSegment{{Segment: &matcherv3.MetadataMatcher_PathSegment_Key{Key: key}}}, Value: value,
	}
	line := "[%START_TIME%] " + heading + ": %DOWNSTREAM_PEER_URI_SAN% from %DOWNSTREAM_DIRECT_REMOTE_ADDRESS% called " + what + "\n"
	ended := &accesslogv3.LogTypeFilter{Types: []dataaccesslogv3.AccessLogType{dataaccesslogv3.AccessLogType_DownstreamEnd, dataaccesslogv3.AccessLogType_TcpConnectionEnd}}
	return &accesslogv3.AccessLog{
		Name: name,
		Filter: &accesslogv3.AccessLogFilter{FilterSpecifier: &accesslogv3.AccessLogFilter_AndFilter{AndFilter: &accesslogv3.AndFilter{Filters: []*accesslogv3.AccessLogFilter{
			{FilterSpecifier: &accesslogv3.AccessLogFilter_LogTypeFilter{LogTypeFilter: ended}}, // and not while it lasts
			{FilterSpecifier: &accesslogv3.AccessLogFilter_MetadataFilter{MetadataFilter: &accesslogv3.MetadataFilter{Matcher: hint, MatchIfKeyNotFound: no()}}},
		}}}},
		ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: pack(&streamv3.StderrAccessLog{AccessLogFormat: &streamv3.StderrAccessLog_LogFormat{
			LogFormat: &corev3.SubstitutionFormatString{Format: &corev3.SubstitutionFormatString_TextFormatSource{TextFormatSource: &corev3.DataSource{
				Specifier: &corev3.DataSource_InlineString{InlineString: line},
			}}},
		}})},
	}
}

// What of a call is written down: of a request, and of a connection.
const (
	requestLine    = "%REQ(:METHOD)% %REQ(:AUTHORITY)%%REQ(:PATH)%, answered %RESPONSE_CODE%"
	connectionLine = "port %DOWNSTREAM_LOCAL_PORT%"
)

// encoded is a message of the type of m that is encoded already.
func encoded(m proto.Message, value []byte) *anypb.Any {
	return &anypb.Any{TypeUrl: "type.googleapis.com/" + string(proto.MessageName(m)), Value: value}
}

// RuleName is the name under which Envoy has a rule of a policy: its answers and its log say it.
func RuleName(o rule.Origin) string { return o.Object.Namespace + "/" + o.Object.Name + ":" + o.Path }

// rules links what objects of one effect mean: what they name becomes identities of this federation. It is nil without
// objects, and never otherwise: an ALLOW without rules encodes to no bytes, and denies everything.
func (v *view) rules(all []*rule.Access, action rule.Fragment, form func(*rule.Calls) *rule.Meant) rule.Fragment {
	if len(all) == 0 {
		return nil
	}
	l := &linker{out: []byte{}}
	l.fragment(action)
	for _, a := range all {
		for i := range a.Rules {
			meant := form(&a.Rules[i])
			if meant == nil {
				continue
			}
			entry := l.open(rbacPolicies)
			l.text(mapKey, RuleName(a.Rules[i].Origin))
			policy := l.open(mapValue)
			l.fragment(meant.What)
			for j := range meant.Peers {
				who := l.open(policyWho)
				every := l.open(allOfWho)
				l.fragment(meant.Peers[j].Rest)
				for k := range meant.Peers[j].Callers {
					l.message(idsOfSet, rule.Encode(v.named(&meant.Peers[j].Callers[k])))
				}
				l.close(every)
				l.close(who)
			}
			l.close(policy)
			l.close(entry)
		}
	}
	return l.out
}

// named matches the identities that callers are named by.
func (v *view) named(c *rule.Callers) *rbacv3.Principal {
	principal := peerLike(v.identities(c))
	if c.ExceptEdge {
		both := []*rbacv3.Principal{principal, noEdgeExcept(v.namedEdges(c))}
		principal = &rbacv3.Principal{Identifier: &rbacv3.Principal_AndIds{AndIds: &rbacv3.Principal_Set{Ids: both}}}
	}
	if c.OrPlaintext {
		either := []*rbacv3.Principal{principal, {Identifier: &rbacv3.Principal_NotId{NotId: peer("spiffe://.*")}}}
		principal = &rbacv3.Principal{Identifier: &rbacv3.Principal_OrIds{OrIds: &rbacv3.Principal_Set{Ids: either}}}
	}
	if c.Not {
		return &rbacv3.Principal{Identifier: &rbacv3.Principal_NotId{NotId: principal}}
	}
	return principal
}

// peerLike matches a client with one of the identities; see patternOf. It overwrites them.
func peerLike(all []string) *rbacv3.Principal {
	re := regexp.QuoteMeta(nobody)
	if len(all) > 0 {
		for i := range all {
			all[i] = patternOf(all[i], regexp.QuoteMeta, `[a-z0-9-]+`)
		}
		re = "spiffe://(" + strings.Join(all, "|") + ")"
	}
	return peer(re)
}

// patternOf writes an identity as a pattern: * is any characters but a slash, ** any, and + a cluster's name. Regular expressions
// and Lua's patterns differ in how they quote, and in the set for a name.
func patternOf(identity string, quote func(string) string, label string) string {
	var b strings.Builder
	for identity != "" {
		at := strings.IndexAny(identity, "*+")
		if at < 0 {
			at = len(identity)
		}
		b.WriteString(quote(identity[:at]))
		switch identity = identity[at:]; {
		case strings.HasPrefix(identity, "**"):
			b.WriteString(".*")
			identity = identity[2:]
		case strings.HasPrefix(identity, "*"):
			b.WriteString("[^/]*")
			identity = identity[1:]
		case identity != "":
			b.WriteString(label)
			identity = identity[1:]
		}
	}
	return b.String()
}

// identities are whom callers are named by, without the scheme; see patternOf. None: nobody.
func (v *view) identities(c *rule.Callers) []string {
	var out []string
	for i := range c.Any {
		out = append(out, v.identity(&c.Any[i], c.Wide)...)
	}
	return out
}

func (v *view) identity(c *rule.Identity, wide bool) []string {
	out := admission.Patterns(v.trust.Federation, mesh.TrustDomainOf(v.self, v.trust.Federation), c, wide)
	if v.istio != "" {
		out = append(out, v.istioPatterns(c, wide, out)...)
		slices.Sort(out)
	}
	return slices.Compact(out)
}
