package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	headersv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_to_metadata/v3"
	localv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	metadatav3 "github.com/envoyproxy/go-control-plane/envoy/type/metadata/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/api/crdpb"
	"isthmus.dev/isthmus/rule"
)

// rateLimitFields says what is done with each field of isthmus.dev RateLimit.
var rateLimitFields = fieldTable([]field{
	{path: "spec.selector.matchLabels", note: "Without a selector, the object applies to every workload in its namespace. In the root namespace it applies to all namespaces.", test: "rule TestGuardOf"},
	{path: "spec.limits.requests", note: "Requests allowed per `unit`; the rest get 429. Without `shared`, each sidecar has its own token bucket of this " +
		"size, which resets when a policy of its workload changes. With `shared`, requests are counted in a fixed time window across all " +
		"workloads, in all clusters, that have a RateLimit with this name, namespace and server.", test: "translate TestLimits"},
	{path: "spec.limits.unit", standard: "SECOND", test: "translate TestLimits"},
	{path: "spec.limits.match.methods", note: "Any of the methods must match, in any case.", test: "translate TestLimits"},
	{path: "spec.limits.match.paths", note: "Any of the paths must match. The syntax is that of AuthorizationPolicy.", test: "translate TestLimits"},
	{path: "spec.limits.match.headers", note: "All headers must match. A value can start or end with `*`, and matches like a denying value of an AuthorizationPolicy.", test: "translate TestLimits"},
	{path: "spec.limits.per.header", note: "A separate limit for each value of the header. Only the first 128 characters of a value are compared. Requests without the header share one limit.", test: "translate TestLimits"},
	{path: "spec.limits.per.claim", note: "Like `header`, for a claim of a JWT that a RequestAuthentication has verified. Dots select nested claims.", test: "translate TestLimits"},
	{path: "spec.limits.per.peerCluster", note: "A separate limit for each client cluster. Plaintext clients share one limit.", test: "translate TestLimits"},
	{path: "spec.shared.server", note: "`HOST:PORT` of a gRPC service that runs envoyproxy/ratelimit with the output of `isthmus ratelimit config`. For a server in another cluster, use its `clusterset.local` name. The limit does not apply to the server's own workloads.", test: "translate TestSharedLimits"},
	{path: "spec.shared.timeout", standard: "50ms", note: "How long a request waits for the server, from 1ms to 1s.", test: "translate TestSharedLimits"},
	{path: "spec.shared.onFailure", standard: "local", note: "Behaviour while the server is unavailable. `local`: each sidecar enforces the limit by itself. `allow`: all requests pass. `deny`: all requests get 429.", test: "translate TestSharedLimits"},
})

// Bounds of an object.
const (
	maxLimits   = 32
	maxKeysPer  = 4
	maxRequests = 1_000_000
	// keyLength is how much of a value tells callers apart, in characters: they choose it, and others remember it.
	keyLength = 128
)

var units = map[crdpb.Unit]time.Duration{crdpb.Unit_SECOND: time.Second, crdpb.Unit_MINUTE: time.Minute, crdpb.Unit_HOUR: time.Hour, crdpb.Unit_DAY: 24 * time.Hour}

// nothing stands for a key that a request has not.
const nothing = "-"

// limitKeys is the metadata in which a sidecar keeps what tells callers apart.
const limitKeys = "isthmus.limits"

// lowerRateLimit makes the limits of one RateLimit.
func lowerRateLimit(m *maker, spec *crdpb.RateLimit) *rule.Object {
	a := &rule.Access{Origin: m.origin(), Since: m.item.Created, Labels: m.selected(spec.GetSelector().GetMatchLabels(), "spec", "selector", "matchLabels")}
	for _, l := range spec.Limits {
		a.Paths = a.Paths || len(l.GetMatch().GetPaths()) > 0
	}
	if len(spec.Limits) == 0 || len(spec.Limits) > maxLimits {
		m.invalid([]any{"spec", "limits"}, "%d limits are listed, expected 1 to %d", len(spec.Limits), maxLimits)
		return nil
	}
	c := m.counting(spec.GetShared())
	for i, l := range spec.Limits {
		a.Limits = append(a.Limits, m.limit(l, c, "spec", "limits", i))
	}
	a.Shared = c.done()
	return &rule.Object{Name: m.item.ID(), Access: a, Source: m.whole}
}

// limit makes one: what is counted under which names, and how many of each pass.
func (m *maker) limit(l *crdpb.Limit, c *counting, at ...any) rule.Limit {
	below := func(steps ...any) []any { return append(slices.Clone(at), steps...) }
	out := rule.Limit{Origin: m.origin(at...)}
	if l.GetRequests() == 0 || l.GetRequests() > maxRequests {
		m.invalid(below("requests"), "requests is %d, expected 1 to %d", l.GetRequests(), maxRequests)("to deny all requests, use an AuthorizationPolicy")
		return out
	}
	if len(l.GetPer()) > maxKeysPer {
		m.invalid(below("per"), "%d keys exceed the limit of %d", len(l.GetPer()), maxKeysPer)
		return out
	}
	name := fmt.Sprintf("%s/%s:%s", m.item.Namespace, m.item.Name, out.Path)
	entries := []*ratelimitv3.RateLimitDescriptor_Entry{{Key: "limit", Value: name}}
	actions := []*routev3.RateLimit_Action{{ActionSpecifier: &routev3.RateLimit_Action_HeaderValueMatch_{HeaderValueMatch: &routev3.RateLimit_Action_HeaderValueMatch{
		DescriptorKey: "limit", DescriptorValue: name, Headers: m.counted(l.GetMatch(), below("match")),
	}}}}
	for i, k := range l.GetPer() {
		entries = append(entries, &ratelimitv3.RateLimitDescriptor_Entry{Key: perKey(i)}) // each value by itself
		actions = append(actions, byMetadata(perKey(i), limitKeys, m.limitKey(k, &out, below("per", i))))
	}
	if c != nil {
		c.add(l, actions)
		if c.to.Silence != rule.CountAlone {
			return out
		}
		entries, actions = append(entries, c.silence()), append(actions, c.silent())
	}
	out.Counts = rule.Encode(&localv3.LocalRateLimit{
		Descriptors: []*ratelimitv3.LocalRateLimitDescriptor{{
			Entries:     entries,
			TokenBucket: &typev3.TokenBucket{MaxTokens: l.GetRequests(), TokensPerFill: wrapperspb.UInt32(l.GetRequests()), FillInterval: durationpb.New(units[l.GetUnit()])},
		}},
		RateLimits: []*routev3.RateLimit{{Actions: actions}},
	})
	return out
}

// beginning is what counts of a value that callers write: so many characters, as far as it is text. Others refuse what is not UTF-8, and
// Envoy's expressions know bytes alone.
var beginning = fmt.Sprintf(`((?:[ -~]|[\xc2-\xdf][\x80-\xbf]|\xe0[\xa0-\xbf][\x80-\xbf]|\xed[\x80-\x9f][\x80-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]{2}|\xf0[\x90-\xbf][\x80-\xbf]{2}|[\xf1-\xf3][\x80-\xbf]{3}|\xf4[\x80-\x8f][\x80-\xbf]{2}){0,%d})(?s:.*)`, keyLength)

// perKey names what tells callers apart, by its place.
func perKey(i int) string { return fmt.Sprintf("per%d", i) }

// byMetadata counts requests by what is written down about them in a namespace; those without it by nothing.
func byMetadata(key, namespace, name string) *routev3.RateLimit_Action {
	return &routev3.RateLimit_Action{ActionSpecifier: &routev3.RateLimit_Action_Metadata{Metadata: &routev3.RateLimit_Action_MetaData{
		DescriptorKey: key, DefaultValue: nothing, Source: routev3.RateLimit_Action_MetaData_DYNAMIC,
		MetadataKey: &metadatav3.MetadataKey{Key: namespace, Path: []*metadatav3.MetadataKey_PathSegment{{Segment: &metadatav3.MetadataKey_PathSegment_Key{Key: name}}}},
	}}}
}

// counted are the conditions of a match; every request has a method.
func (m *maker) counted(in *crdpb.Match, at []any) []*routev3.HeaderMatcher {
	below := func(steps ...any) []any { return append(slices.Clone(at), steps...) }
	m.words(in.GetMethods(), below("methods"))
	m.words(in.GetPaths(), below("paths"))
	out := []*routev3.HeaderMatcher{{Name: ":method", HeaderMatchSpecifier: &routev3.HeaderMatcher_PresentMatch{PresentMatch: true}}}
	if len(in.GetMethods()) > 0 {
		var all []string
		for _, method := range in.GetMethods() {
			all = append(all, regexp.QuoteMeta(method))
		}
		out[0] = headerMatch(":method", patternText("(?i)"+strings.Join(all, "|")))
	}
	if size := len(strings.Join(in.GetPaths(), "")); size > maxLiteral {
		m.invalid(below("paths"), "the paths total %d bytes, the limit is %d", size, maxLiteral)("use prefixes such as /a/*")
	}
	var paths []string
	for i, path := range in.GetPaths() {
		match, problem := pathMatch(path, true) // spelled differently it is counted all the same
		if problem != "" {
			m.invalid(below("paths", i), "%q: %s", path, problem)
		}
		paths = append(paths, match.GetSafeRegex().GetRegex())
	}
	if len(paths) > 0 {
		out = append(out, headerMatch(":path", patternText(`(`+strings.Join(paths, "|")+`)(\?.*)?`)))
	}
	for _, name := range slices.Sorted(maps.Keys(in.GetHeaders())) {
		if !headerName(strings.ToLower(name)) {
			m.invalid(below("headers", name), "%q is not a valid header name", name)
		}
		out = append(out, fieldMatch(strings.ToLower(name), in.GetHeaders()[name], true))
	}
	return out
}

// maxClaimDepth limits the nesting of a claim, because Envoy limits that of the CEL expression which reads it.
const maxClaimDepth = 16

// limitKey has what tells callers apart read into the metadata of the limits, and gives its name there.
func (m *maker) limitKey(k *crdpb.Key, out *rule.Limit, at []any) string {
	header, name, read := strings.ToLower(k.GetHeader()), "", &headersv3.Config_Rule{}
	pattern := beginning
	switch set := min(len(header), 1) + min(len(k.GetClaim()), 1); {
	case set > 1 || set == 1 && k.GetPeerCluster() || set == 0 && !k.GetPeerCluster():
		m.invalid(at, "a key must set exactly one of header, claim and peerCluster")("to combine them, list several keys")
		return ""
	case len(k.GetClaim()) > maxPattern || strings.Count(k.GetClaim(), ".") >= maxClaimDepth:
		m.invalid(append(at, "claim"), "a claim name must have at most %d characters and %d levels", maxPattern, maxClaimDepth)
		return ""
	case k.GetClaim() != "":
		if !printable(k.GetClaim()) || strings.Contains("."+k.GetClaim()+".", "..") || strings.ContainsAny(k.GetClaim(), `'()%\`) {
			m.invalid(append(at, "claim"), "%q is not a valid claim name", k.GetClaim())
			return ""
		}
		name, read.Header, read.Remove = "claim "+k.GetClaim(), fmt.Sprintf("x-isthmus-claim-%x", k.GetClaim()), true
		out.Claims = append(out.Claims, claimInto(read.Header, k.GetClaim())...)
	case k.GetPeerCluster(): // the field is the sidecar's own: it takes it from nobody
		name, read.Header, pattern = "cluster", "x-forwarded-client-cert", `.*URI=spiffe://([a-z0-9-]+)\..*`
	case !headerName(header):
		m.invalid(append(at, "header"), "%q is not a valid header name", k.GetHeader())
		return ""
	default:
		name, read.Header = "header "+header, header
	}
	read.OnHeaderPresent = &headersv3.Config_KeyValuePair{
		MetadataNamespace: limitKeys, Key: name, RegexValueRewrite: &matcherv3.RegexMatchAndSubstitute{Pattern: &matcherv3.RegexMatcher{Regex: pattern}, Substitution: `\1`},
	}
	out.Reads = append(out.Reads, rule.Encode(&headersv3.Config{RequestRules: []*headersv3.Config_Rule{read}})...)
	return name
}

// claimInto writes the beginning of a claim into a header field, for a filter that reads those.
func claimInto(header, claim string) rule.Fragment {
	at := fmt.Sprintf("metadata.filter_metadata['%s']['%s']", rule.TokenMetadata, rule.TokenPayload)
	for _, name := range strings.Split(claim, ".") {
		at += "['" + name + "']"
	}
	return rule.Encode(&mutationv3.HeaderMutation{Mutations: &mutationv3.Mutations{RequestMutations: []*commonv3.HeaderMutation{
		{Action: &commonv3.HeaderMutation_Remove{Remove: header}},
		{Action: &commonv3.HeaderMutation_Append{Append: &corev3.HeaderValueOption{
			Header: &corev3.HeaderValue{Key: header, Value: fmt.Sprintf("%%CEL(%s):%d%%", at, 4*keyLength)}, AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
		}}},
	}}})
}
