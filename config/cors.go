package config

import (
	"slices"
	"strconv"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	corsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/cors/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/rule"
)

const (
	maxOrigins = 64
	maxCORSAge = 365 * 24 * time.Hour
)

// corsFields are those of a VirtualService's corsPolicy.
var corsFields = []field{
	{path: "spec.http.corsPolicy.allowOrigins", producer: allow, matches: true, note: "`exact: \"*\"` allows any origin.", test: "translate TestHTTPFields"},
	{path: "spec.http.corsPolicy.allowOrigin", producer: allow, note: "Exact values. `allowOrigins` takes precedence.", test: "config TestHTTPMistakes"},
	{path: "spec.http.corsPolicy.allowMethods", producer: allow, test: "translate TestHTTPFields"},
	{path: "spec.http.corsPolicy.allowHeaders", producer: allow, test: "translate TestHTTPFields"},
	{path: "spec.http.corsPolicy.exposeHeaders", producer: allow, test: "translate TestHTTPFields"},
	{path: "spec.http.corsPolicy.maxAge", producer: allow, note: "Whole seconds.", test: "translate TestHTTPFields"},
	{path: "spec.http.corsPolicy.allowCredentials", producer: allow, standard: "false", test: "translate TestHTTPFields"},
	{path: "spec.http.corsPolicy.unmatchedPreflights", producer: allow, standard: "FORWARD", test: "translate TestHTTPFields"},
}

// cors is what browsers are told; nil where the rule says nothing of it.
func (m *maker) cors(c *istio.CorsPolicy, at []any) *rule.Filter {
	if c == nil {
		return nil
	}
	steps := func(s ...any) []any { return append(slices.Clone(at), s...) }
	out := &corsv3.CorsPolicy{
		FilterEnabled:    &corev3.RuntimeFractionalPercent{DefaultValue: &typev3.FractionalPercent{Numerator: 100}},
		AllowMethods:     m.methods(c.AllowMethods, steps("allowMethods")),
		AllowHeaders:     m.names(c.AllowHeaders, steps("allowHeaders")),
		ExposeHeaders:    m.names(c.ExposeHeaders, steps("exposeHeaders")),
		AllowCredentials: c.AllowCredentials,
		// Envoy's default is another since its version 1.30.
		ForwardNotMatchingPreflights: wrapperspb.Bool(c.UnmatchedPreflights != istio.CorsPolicy_IGNORE),
	}
	origins, field := c.AllowOrigins, "allowOrigins"
	//lint:ignore SA1019 it is what people wrote before allowOrigins
	if old := c.AllowOrigin; len(origins) == 0 {
		field = "allowOrigin"
		for _, origin := range old {
			origins = append(origins, &istio.StringMatch{MatchType: &istio.StringMatch_Exact{Exact: origin}})
		}
	}
	if len(origins) > maxOrigins {
		m.invalid(steps(field), "%d origins exceed the limit of %d", len(origins), maxOrigins)
		return nil
	}
	for i, origin := range origins {
		s := m.stringMatch(origin, steps(field, i))
		if exact, ok := s.GetMatchPattern().(*matcherv3.StringMatcher_Exact); s == nil || ok && exact.Exact == "" {
			m.invalid(steps(field, i), "the origin is empty")("for example exact: https://shop.example")
			continue
		}
		out.AllowOriginStringMatch = append(out.AllowOriginStringMatch, s)
	}
	if age := c.MaxAge; age != nil {
		if d := age.AsDuration(); age.CheckValid() != nil || d < 0 || d > maxCORSAge || d%time.Second != 0 {
			m.invalid(steps("maxAge"), "%v must be whole seconds in 0s..%v", d, maxCORSAge)
		}
		out.MaxAge = strconv.FormatInt(age.GetSeconds(), 10)
	}
	return rule.CORSFilter().Configured(out)
}

var corsMethods = []string{"*", "CONNECT", "DELETE", "GET", "HEAD", "OPTIONS", "PATCH", "POST", "PUT", "TRACE"}

func (m *maker) methods(methods []string, at []any) string {
	for i, method := range methods {
		if !slices.Contains(corsMethods, method) {
			m.invalid(append(slices.Clone(at), i), "%q is not an HTTP method", method)("supported methods: %s", strings.Join(corsMethods, ", "))
			return ""
		}
	}
	return strings.Join(methods, ",")
}

// names joins names of header fields.
func (m *maker) names(names []string, at []any) string {
	for i, name := range names {
		if !headerName(strings.ToLower(name)) {
			m.invalid(append(slices.Clone(at), i), "%q is not a valid header name", name)
			return ""
		}
	}
	joined := strings.Join(names, ",")
	if len(joined) > maxHeaderValue {
		m.invalid(at, "the header names total %d bytes, the limit is %d", len(joined), maxHeaderValue)
	}
	return joined
}
