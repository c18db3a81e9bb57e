package config

import (
	"maps"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// maxSources bounds the namespaces that a VirtualService tells apart: the routes of its hosts are made for each.
const maxSources = 64

// matchFields are the conditions of a VirtualService's HTTP rules.
var matchFields = []field{
	{path: "spec.http.match.name", producer: allow, note: "An EnvoyFilter can match the route as `ROUTE.MATCH`.", test: "config testdata/matches.txtar"},
	{path: "spec.http.match.uri", matches: true, producer: allow, test: "translate testdata/rules.txtar"},
	{path: "spec.http.match.ignoreUriCase", standard: "false", producer: allow, test: "translate testdata/rules.txtar"},
	{path: "spec.http.match.scheme", matches: true, producer: allow, note: "`http`, or the value that the application sets in `x-forwarded-proto`.", test: "translate TestHTTPFields"},
	{path: "spec.http.match.method", matches: true, producer: allow, note: "A match with `exact: CONNECT` enables CONNECT requests to hosts that have no sidecar.", test: "translate testdata/rules.txtar"},
	{path: "spec.http.match.authority", matches: true, producer: allow, test: "translate testdata/rules.txtar"},
	{path: "spec.http.match.headers", matches: true, producer: allow, note: "At gateways, `@request.auth.claims.NAME` and `@request.auth.claims[NAME][INNER]` match claims of a JWT that the gateway's RequestAuthentication has verified.", test: "translate TestDoor"},
	{path: "spec.http.match.withoutHeaders", matches: true, producer: allow, note: "See `headers`.", test: "translate TestDoor"},
	{path: "spec.http.match.queryParams", matches: true, producer: allow, note: "Matches the first parameter of that name, without percent-decoding.", test: "translate TestHTTPFields"},
	{path: "spec.http.match.port", standard: "any", producer: allow, test: "translate testdata/rules.txtar"},
	{path: "spec.http.match.gateways", standard: "`spec.gateways`", producer: allow, test: "config TestMatchOfGateway"},
	{path: "spec.http.match.sourceNamespace", producer: skipMatch, standard: "any", note: "Each client gets only the matches whose source fields select it. If that leaves a client with no route, its traffic goes to the host as if there were no VirtualService.", test: "translate/build TestSources"},
	{path: "spec.http.match.sourceLabels", producer: skipMatch, standard: "any", note: "Labels of the client's pod or WorkloadEntry, and the topology labels of its cluster, network, region and zone.", test: "translate/build TestSources"},
	{path: "spec.http.match.statPrefix", producer: leave, note: "Letters, digits, `-` and `_`. Envoy emits `vhost.….route.PREFIX.upstream_rq_…`; [lean proxies](metrics.md#lean-proxies) omit codes and times.", test: "test/e2e TestHTTPFields"},
}

// pseudoHeaders can be matched like other headers. Unlike uri, :path includes the query.
var pseudoHeaders = []string{":authority", ":method", ":path", ":scheme"}

// anyPath matches every request.
var anyPath = rule.Encode(rule.AnyPath())

func (m *maker) httpMatch(in *istio.HTTPMatchRequest, at []any) rule.Match {
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	if in.Port > 65535 {
		m.invalid(steps("port"), "port %d is not in 1..65535", in.Port)
	}
	r := rule.AnyPath()
	if in.Uri != nil {
		m.uri(r, in, steps("uri"))
	} else if in.IgnoreUriCase {
		r.CaseSensitive = wrapperspb.Bool(false)
	}
	pseudo := func(s *istio.StringMatch, field string) {
		if _, exact := s.GetMatchType().(*istio.StringMatch_Exact); exact && s.GetExact() == "" {
			m.warning(mesh.CodeNoEffect, steps(field), "no request has an empty %s, so the match never applies", field)("set exact, prefix or regex")
		}
		if s.GetMatchType() != nil { // without a value it holds for every request
			r.Headers = append(r.Headers, headerMatcher(":"+field, m.stringMatch(s, steps(field)), false))
		}
	}
	pseudo(in.Method, "method")
	pseudo(in.Authority, "authority")
	pseudo(in.Scheme, "scheme")
	m.headers(r, in.Headers, false, steps("headers"))
	m.headers(r, in.WithoutHeaders, true, steps("withoutHeaders"))
	m.parameters(r, in.QueryParams, steps("queryParams"))
	if in.StatPrefix != "" && !statPrefix(in.StatPrefix) {
		m.invalid(steps("statPrefix"), "%q must have at most 63 letters, digits, '-' and '_'", in.StatPrefix)("choose a prefix that is valid in Envoy statistic names")
	}
	encoded := rule.Encode(r)
	var claim rule.Origin
	if asked := firstClaim(in, at); asked != nil {
		claim = m.origin(asked...)
	}
	return rule.Match{
		Origin: m.origin(at...), Claim: claim, Port: in.Port, Route: encoded, Always: slices.Equal(encoded, anyPath), From: m.source(in.SourceNamespace, in.SourceLabels, in.Gateways, steps), Stat: in.StatPrefix,
		Connect: in.Uri == nil && in.Method.GetExact() == "CONNECT",
	}
}

// source are the callers that a match is for, which names gateways or none; nil is all.
func (m *maker) source(namespace string, labels map[string]string, gateways []string, steps func(...any) []any) *rule.Source {
	switch {
	case namespace == "" && len(labels) == 0:
		return nil
	case len(gateways) > 0: // as Istio does, and as the API says of gateways
		at := "sourceNamespace"
		if namespace == "" {
			at = "sourceLabels"
		}
		m.info(mesh.CodeNoEffect, steps(at), "sourceNamespace and sourceLabels are ignored in a match that lists gateways")("remove gateways from the match")
		return nil
	case namespace != "" && !mesh.IsLabel(namespace):
		m.invalid(steps("sourceNamespace"), "%q is not a valid namespace name", namespace)
	}
	return &rule.Source{Namespace: namespace, Labels: labels}
}

// uri sets the path of a match.
func (m *maker) uri(r *routev3.RouteMatch, in *istio.HTTPMatchRequest, at []any) {
	if in.IgnoreUriCase {
		r.CaseSensitive = wrapperspb.Bool(false)
	}
	if _, prefix := in.Uri.MatchType.(*istio.StringMatch_Prefix); prefix && in.Uri.GetPrefix() == "" || in.Uri.MatchType == nil {
		return // every path
	}
	switch s := m.stringMatch(in.Uri, at); {
	case s.GetPrefix() != "":
		r.PathSpecifier = &routev3.RouteMatch_Prefix{Prefix: s.GetPrefix()}
	case s.GetSafeRegex() != nil:
		if in.IgnoreUriCase { // by the API it is for exact and prefix alone
			r.CaseSensitive = nil
			m.info(mesh.CodeNoEffect, at, "ignoreUriCase does not apply to a regular expression")("start the regular expression with (?i)")
		}
		r.PathSpecifier = &routev3.RouteMatch_SafeRegex{SafeRegex: s.GetSafeRegex()}
	default:
		if s.GetExact() == "" {
			m.warning(mesh.CodeNoEffect, at, "no request has an empty path, so the match never applies")("use exact: /")
		}
		r.PathSpecifier = &routev3.RouteMatch_Path{Path: s.GetExact()}
	}
}

// headers adds matches of headers, by lower-case name.
func (m *maker) headers(r *routev3.RouteMatch, in map[string]*istio.StringMatch, invert bool, at []any) {
	seen := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(in)) {
		here := append(slices.Clone(at), name)
		lower := strings.ToLower(name)
		if claim, is := claimAsked(name); is {
			m.claim(r, claim, in[name], invert, here)
			continue
		}
		if seen[lower] || !headerName(lower) && !slices.Contains(pseudoHeaders, lower) {
			m.invalid(here, "header name %q is invalid or duplicated", name)("header names use letters, digits and '-'; the pseudo-headers are %s", strings.Join(pseudoHeaders, ", "))
			continue
		}
		seen[lower] = true
		var matcher *matcherv3.StringMatcher
		if !invert || in[name].GetRegex() != "*" { // it is no regular expression: by Istio it means any value there
			matcher = m.stringMatch(in[name], here)
		}
		r.Headers = append(r.Headers, headerMatcher(lower, matcher, invert))
	}
	slices.SortStableFunc(r.Headers[len(r.Headers)-len(seen):], func(a, b *routev3.HeaderMatcher) int { return strings.Compare(a.Name, b.Name) })
}

// parameters adds matches of the query.
func (m *maker) parameters(r *routev3.RouteMatch, in map[string]*istio.StringMatch, at []any) {
	for _, name := range slices.Sorted(maps.Keys(in)) {
		here := append(slices.Clone(at), name)
		if name == "" || len(name) > 256 || !printable(name) {
			m.invalid(here, "a query parameter name must have 1 to 256 characters and no control characters")
			continue
		}
		p := &routev3.QueryParameterMatcher{Name: name, QueryParameterMatchSpecifier: &routev3.QueryParameterMatcher_PresentMatch{PresentMatch: true}}
		if s := m.stringMatch(in[name], here); s != nil {
			p.QueryParameterMatchSpecifier = &routev3.QueryParameterMatcher_StringMatch{StringMatch: s}
		}
		r.QueryParameters = append(r.QueryParameters, p)
	}
}

// headerMatcher matches one header, whatever it is where s is nil; inverted, a header that is missing counts as one that
// does not match.
func headerMatcher(name string, s *matcherv3.StringMatcher, invert bool) *routev3.HeaderMatcher {
	h := &routev3.HeaderMatcher{Name: name, InvertMatch: invert}
	if s == nil {
		h.HeaderMatchSpecifier = &routev3.HeaderMatcher_PresentMatch{PresentMatch: true}
		return h
	}
	h.HeaderMatchSpecifier = &routev3.HeaderMatcher_StringMatch{StringMatch: s}
	h.TreatMissingHeaderAsEmpty = invert
	return h
}

// stringMatch reads a match; nil for one without a value, which holds for any. Patterns are RE2, checked here: Envoy would
// refuse the whole configuration of a proxy for one that is wrong.
func (m *maker) stringMatch(s *istio.StringMatch, at []any) *matcherv3.StringMatcher {
	var value string
	out := &matcherv3.StringMatcher{}
	switch v := s.GetMatchType().(type) {
	case *istio.StringMatch_Exact:
		value, out.MatchPattern = v.Exact, &matcherv3.StringMatcher_Exact{Exact: v.Exact}
	case *istio.StringMatch_Prefix:
		value, out.MatchPattern = v.Prefix, &matcherv3.StringMatcher_Prefix{Prefix: v.Prefix}
	case *istio.StringMatch_Regex:
		value, out.MatchPattern = v.Regex, &matcherv3.StringMatcher_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: v.Regex}}
	default:
		return nil
	}
	_, exact := out.MatchPattern.(*matcherv3.StringMatcher_Exact)
	_, regex := out.MatchPattern.(*matcherv3.StringMatcher_SafeRegex)
	switch {
	case value == "" && !exact:
		m.invalid(at, "the prefix or regex is empty")
	case len(value) > maxPattern || !printable(value):
		m.invalid(at, "a match must have at most %d characters and no control characters", maxPattern)
	case regex:
		m.pattern(value, at)
	}
	return out
}

// headerName tells whether s is a lower-case field name (RFC 9110 §5.1).
func headerName(s string) bool {
	if s == "" || len(s) > 256 {
		return false
	}
	for _, c := range []byte(s) {
		if !(c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || strings.IndexByte("!#$%&'*+-.^_`|~", c) >= 0) {
			return false
		}
	}
	return true
}

func statPrefix(s string) bool {
	return len(s) <= 63 && strings.Trim(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_") == ""
}
