package translate

import (
	"cmp"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	chainv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/filter_chain/v3"
	jwtv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/emptypb"

	"isthmus.dev/isthmus/rule"
)

// tokensFilter verifies the tokens that requests bring along. Envoy's filter for it has its issuers in the listener, which costs
// connections to change; so it stands in a chain of filters that the route brings along, and is not there without an issuer.
const tokensFilter = "isthmus.tokens"

// nobodysKey stands where no keys are known yet, since Envoy takes no empty set: no token is good. It is a point of P-256 that was
// found by hashing, so that nobody knows its private key (TestNobodysKey).
const nobodysKey = rule.UnusableKeys

var (
	jwtProviders = number(&jwtv3.JwtAuthentication{}, "providers")
	routedAnew   = rule.Encode(&jwtv3.JwtProvider{ClearRouteCache: true})
)

// chainFilter is a place in a listener for filters that a route has.
func chainFilter(name string) rule.Filter {
	f := httpFilter(name, &chainv3.FilterChainConfig{})
	f.Disabled = true
	return rule.Filter{Place: rule.AuthorizationPlace, HTTP: f}
}

// chainOf are the filters that a route has in such a place.
func chainOf(filters ...*corev3.TypedExtensionConfig) *anypb.Any {
	return pack(&chainv3.FilterChainConfigPerRoute{FilterChain: &chainv3.FilterChain{Filters: filters}})
}

// tokens verifies the tokens of these issuers. A request without any passes, and has no principal; of one that has a token, some
// issuer has to have signed it as its rule says. With byClaims the route is chosen anew by what one says.
func tokens(issuers []rule.Issuer, byClaims bool) *corev3.TypedExtensionConfig {
	l := &linker{}
	any := &jwtv3.JwtRequirementOrList{}
	for i := range issuers {
		name := RuleName(issuers[i].Origin)
		entry := l.open(jwtProviders)
		l.text(mapKey, name)
		at := l.open(mapValue)
		l.fragment(issuers[i].Provider)
		if byClaims {
			l.fragment(routedAnew)
		}
		if issuers[i].KeysAt != "" {
			l.fragment(rule.Encode(&jwtv3.JwtProvider{JwksSourceSpecifier: &jwtv3.JwtProvider_LocalJwks{LocalJwks: &corev3.DataSource{
				Specifier: &corev3.DataSource_InlineString{InlineString: cmp.Or(issuers[i].Keys, nobodysKey)},
			}}}))
		}
		l.close(at)
		l.close(entry)
		any.Requirements = append(any.Requirements, &jwtv3.JwtRequirement{RequiresType: &jwtv3.JwtRequirement_ProviderName{ProviderName: name}})
	}
	any.Requirements = append(any.Requirements, &jwtv3.JwtRequirement{RequiresType: &jwtv3.JwtRequirement_AllowMissing{AllowMissing: &emptypb.Empty{}}})
	l.fragment(rule.Encode(&jwtv3.JwtAuthentication{BypassCorsPreflight: true, Rules: []*jwtv3.RequirementRule{{
		Match:           &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: ""}},
		RequirementType: &jwtv3.RequirementRule_Requires{Requires: &jwtv3.JwtRequirement{RequiresType: &jwtv3.JwtRequirement_RequiresAny{RequiresAny: any}}},
	}}}))
	return &corev3.TypedExtensionConfig{Name: rule.TokenMetadata, TypedConfig: encoded(&jwtv3.JwtAuthentication{}, l.out)}
}
