package config

import (
	"slices"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	jwtv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	security "istio.io/api/security/v1beta1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// requestAuthenticationFields says what is done with each field of security.istio.io RequestAuthentication.
var requestAuthenticationFields = fieldTable(targetFields, []field{
	{path: "spec.selector.matchLabels", note: "none: all workloads of the namespace; in the root namespace those of every one", test: "rule TestGuardOf"},
	{path: "spec.jwtRules.issuer", note: "a token of any other issuer is refused", test: "translate TestTokens"},
	{path: "spec.jwtRules.audiences", note: "one of them has to be in the token, or it is answered 403, and not 401 as all else that is wrong with one; none: any is taken", test: "translate TestTokens"},
	{path: "spec.jwtRules.jwks", note: "public keys: RSA of 2048 bits or more, P-256, P-384, P-521, Ed25519", test: "config TestKeySet"},
	{path: "spec.jwtRules.jwksUri", note: "https, or http for a service of this cluster (NAME, NAME.NAMESPACE, NAME.NAMESPACE.svc or its full name); asked by the control plane every 5 minutes, and never by proxies; without jwks and jwksUri the issuer's /.well-known/openid-configuration says where", test: "controlplane/keys TestFetch"},
	{path: "spec.jwtRules.timeout", standard: "5s", note: "of a fetch; 30s at most", test: "controlplane/keys TestFetch"},
	{path: "spec.jwtRules.fromHeaders.name", note: "without any place, a token is taken from Authorization: Bearer and the parameter access_token", test: "translate TestTokens"},
	{path: "spec.jwtRules.fromHeaders.prefix", test: "translate TestTokens"},
	{path: "spec.jwtRules.fromParams", test: "translate TestTokens"},
	{path: "spec.jwtRules.fromCookies", test: "translate TestTokens"},
	{path: "spec.jwtRules.forwardOriginalToken", standard: "false", note: "a parameter or cookie stays in any case", test: "translate TestTokens"},
	{path: "spec.jwtRules.outputPayloadToHeader", note: "callers cannot write it themselves", test: "translate TestTokens"},
	{path: "spec.jwtRules.outputClaimToHeaders.header", note: "callers cannot write it themselves", test: "translate TestTokens"},
	{path: "spec.jwtRules.outputClaimToHeaders.claim", note: "a dot leads into a claim", test: "translate TestTokens"},
	{path: "spec.jwtRules.spaceDelimitedClaims", standard: "scope, permission", note: "besides these two", test: "translate TestTokens"},
})

// Bounds of an object.
const (
	maxIssuers     = 32
	maxTokenPlaces = 32 // of each sort, in which a token may be
)

// lowerRequestAuthentication makes the issuers of one RequestAuthentication.
func lowerRequestAuthentication(m *maker, spec *security.RequestAuthentication) *rule.Object {
	a := &rule.Access{Origin: m.origin(), Since: m.item.Created, Labels: m.selected(spec.GetSelector().GetMatchLabels(), "spec", "selector", "matchLabels")}
	if len(spec.JwtRules) > maxIssuers {
		m.invalid([]any{"spec", "jwtRules"}, "%d issuers, %d at most", len(spec.JwtRules), maxIssuers)("write a RequestAuthentication for each application")
		return nil
	}
	for i, r := range spec.JwtRules {
		a.Issuers = append(a.Issuers, m.issuer(r, "spec", "jwtRules", i))
	}
	if len(spec.JwtRules) == 0 {
		m.info(mesh.CodeNoRule, []any{"spec"}, "a RequestAuthentication without jwtRules looks at no token")("name an issuer in spec.jwtRules")
	}
	return &rule.Object{Name: m.item.ID(), Access: a, Source: m.whole}
}

// issuer makes the provider of one rule.
func (m *maker) issuer(r *security.JWTRule, at ...any) rule.Issuer {
	below := func(steps ...any) []any { return append(slices.Clone(at), steps...) }
	p := &jwtv3.JwtProvider{
		Issuer: r.GetIssuer(), Audiences: r.GetAudiences(), Forward: r.GetForwardOriginalToken(), PayloadInMetadata: rule.TokenPayload,
		FromParams: r.GetFromParams(), FromCookies: r.GetFromCookies(),
		// To verify a signature takes an Envoy more than all else that it does with a request, so it remembers the last 100 tokens that were good.
		// It looks at their time and audience each time, and forgets them when the keys change.
		JwtCacheConfig:             &jwtv3.JwtCacheConfig{},
		NormalizePayloadInMetadata: &jwtv3.JwtProvider_NormalizePayload{SpaceDelimitedClaims: append([]string{"scope", "permission"}, r.GetSpaceDelimitedClaims()...)},
	}
	if r.GetIssuer() == "" {
		m.invalid(below("issuer"), "a rule is for the tokens of an issuer, which is missing")("write issuer, as the claim iss of the tokens has it")
	}
	for field, list := range map[string][]string{
		"audiences": r.GetAudiences(), "fromParams": r.GetFromParams(), "fromCookies": r.GetFromCookies(), "spaceDelimitedClaims": r.GetSpaceDelimitedClaims(),
	} {
		m.words(list, below(field))
	}
	if len(r.GetFromHeaders()) > maxTokenPlaces {
		m.invalid(below("fromHeaders"), "%d header fields, %d at most", len(r.GetFromHeaders()), maxTokenPlaces)
	}
	for i, h := range r.GetFromHeaders() {
		name := strings.ToLower(h.GetName())
		if !headerName(name) || !printable(h.GetPrefix()) {
			m.invalid(below("fromHeaders", i), "%q is not the name of a header field with a prefix of its value", h.GetName())
		}
		p.FromHeaders = append(p.FromHeaders, &jwtv3.JwtHeader{Name: name, ValuePrefix: h.GetPrefix()})
	}
	if name := strings.ToLower(r.GetOutputPayloadToHeader()); name != "" && m.settable(name, true, below("outputPayloadToHeader")) {
		p.ForwardPayloadHeader = name
	}
	seen := map[string]bool{}
	for i, c := range r.GetOutputClaimToHeaders() {
		name, here := strings.ToLower(c.GetHeader()), below("outputClaimToHeaders", i)
		switch {
		case seen[name]:
			m.invalid(here, "%s is there twice", name)("write each claim to a field of its own")
		case c.GetClaim() == "" || !printable(c.GetClaim()):
			m.invalid(here, "it names no claim")("write claim, for example sub")
		case m.settable(name, true, append(here, "header")):
			p.ClaimToHeaders = append(p.ClaimToHeaders, &jwtv3.JwtClaimToHeader{HeaderName: name, ClaimName: c.GetClaim()})
		}
		seen[name] = true
	}
	out := rule.Issuer{Origin: m.origin(at...)}
	m.keys(r, p, &out, at)
	out.Provider = rule.Encode(p)
	return out
}

// keys are in the rule, or fetched.
func (m *maker) keys(r *security.JWTRule, p *jwtv3.JwtProvider, out *rule.Issuer, at []any) {
	below := func(field string) []any { return append(slices.Clone(at), field) }
	out.Timeout = 5 * time.Second
	if r.GetTimeout() != nil {
		if out.Timeout = r.GetTimeout().AsDuration(); out.Timeout <= 0 || out.Timeout > 30*time.Second {
			m.invalid(below("timeout"), "%v is not above 0 and 30s at most", out.Timeout)
		}
	}
	var problem string
	switch {
	case r.GetJwks() != "" && r.GetJwksUri() != "":
		m.invalid(below("jwksUri"), "the keys are in jwks already")("write one of the two")
	case r.GetJwks() != "":
		keys, problem := KeySet([]byte(r.GetJwks()))
		if problem != "" {
			m.invalid(below("jwks"), "no token can be verified by it: %s", problem)("copy what the issuer serves at its jwks_uri")
		}
		out.Timeout = 0
		p.JwksSourceSpecifier = &jwtv3.JwtProvider_LocalJwks{LocalJwks: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: keys}}}
	case r.GetJwksUri() != "":
		if out.KeysAt, problem = ResolveKeysAddress(r.GetJwksUri(), m.item.Namespace); problem != "" {
			m.invalid(below("jwksUri"), "no keys are fetched from it: %s", problem)(
				"use https://, or http://NAME.NAMESPACE.%s for a service of this cluster, or put the keys into jwks", mesh.ClusterLocalDomain)
		}
	default:
		if out.KeysAt, problem = ResolveKeysAddress(strings.TrimSuffix(r.GetIssuer(), "/")+Discovery, m.item.Namespace); problem != "" {
			m.invalid(at, "the rule has no keys, and the issuer is no address that says where they are")("write the issuer's public keys into jwks, or their address into jwksUri")
		}
	}
}

// words checks a list of names.
func (m *maker) words(list []string, at []any) {
	if len(list) > maxTokenPlaces {
		m.invalid(at, "%d values, %d at most", len(list), maxTokenPlaces)
	}
	for i, word := range list {
		if word == "" || len(word) > maxPattern || !printable(word) {
			m.invalid(append(slices.Clone(at), i), "a value has 1 to %d characters and no control characters", maxPattern)
		}
	}
}
