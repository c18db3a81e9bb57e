package explain

import (
	"fmt"
	"slices"
	"strings"

	extauthzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	chainv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/filter_chain/v3"
	jwtv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	httprbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
)

// chained runs the call through the filters that a route brings along: what looks at tokens, of which the call brought one with these
// claims or none for nil, and what asks servers.
func chained(chain *anypb.Any, brought map[string]any, c *caller, so ruling) (ruling, error) {
	per, err := decode[*chainv3.FilterChainConfigPerRoute](chain)
	if err != nil {
		return so, err
	}
	meant := false
	for _, f := range per.GetFilterChain().GetFilters() {
		if name, ok := strings.CutPrefix(f.GetName(), envoyfilter.Prefix); ok {
			so.filters = strings.TrimPrefix(so.filters+", "+name, ", ")
			continue
		}
		m, err := f.GetTypedConfig().UnmarshalNew()
		if err != nil {
			return so, err
		}
		switch m := m.(type) {
		case *jwtv3.JwtAuthentication:
			if so = verified(m, brought, so); !so.allowed {
				return so, nil
			}
			c.claims = brought
		case *httprbacv3.RBAC:
			r, err := judge(m.GetShadowRules(), *c, so)
			if meant = !r.allowed; err != nil {
				return so, err
			}
		case *extauthzv3.ExtAuthz:
			if meant {
				so.asks = strings.TrimPrefix(so.asks+" and "+f.GetName(), " and ")
			}
		}
	}
	return so, nil
}

// verified says whether a token with these claims is taken, whose signature and time are right. Whoever has none passes.
func verified(authn *jwtv3.JwtAuthentication, claims map[string]any, so ruling) ruling {
	if claims == nil {
		return so
	}
	known := false
	for _, p := range authn.GetProviders() {
		if p.GetIssuer() != claims["iss"] {
			continue
		}
		known = true
		so.verified, so.kept = true, p.GetForward()
		if len(p.GetAudiences()) == 0 || slices.ContainsFunc(texts(claims["aud"]), func(a string) bool { return slices.Contains(p.GetAudiences(), a) }) {
			return so
		}
	}
	if known {
		return ruling{reason: "the JWT is for another audience"}
	}
	return ruling{reason: fmt.Sprintf("no RequestAuthentication accepts JWTs from issuer %q", claims["iss"])}
}

// texts are a claim that is a text, or those in one that is a list.
func texts(claim any) []string {
	if s, ok := claim.(string); ok {
		return []string{s}
	}
	var out []string
	list, _ := claim.([]any)
	for _, v := range list {
		if s, ok := v.(string); ok {
			out = append(out, s)
		}
	}
	return out
}

// matchClaim tells whether a claim is as asked; see config's claimMatch.
func matchClaim(m *matcherv3.MetadataMatcher, claims map[string]any) (bool, error) {
	if m.GetFilter() != rule.TokenMetadata || len(m.GetPath()) == 0 {
		return false, unknown("metadata of a request", m)
	}
	var at any = claims
	for _, segment := range m.GetPath()[1:] { // the first is the payload
		inside, _ := at.(map[string]any)
		at = inside[segment.GetKey()]
	}
	if m.GetValue().GetPresentMatch() {
		return (at != nil) != m.GetInvert(), nil
	}
	for _, text := range texts(at) {
		if ok, err := matchString(m.GetValue().GetOrMatch().GetValueMatchers()[0].GetStringMatch(), text); ok || err != nil {
			return ok != m.GetInvert(), err
		}
	}
	return m.GetInvert(), nil
}

// claimed names the claim that a condition is about.
func claimed(m *matcherv3.MetadataMatcher) string {
	var path []string
	for _, segment := range m.GetPath()[1:] {
		path = append(path, segment.GetKey())
	}
	return strings.Join(path, ".")
}
