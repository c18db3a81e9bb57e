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
	{path: "spec.selector.matchLabels", note: "Without a selector, the object applies to every workload in its namespace. In the root namespace it applies to all namespaces.", test: "rule TestGuardOf"},
	{path: "spec.jwtRules.issuer", note: "A JWT from any other issuer is rejected.", test: "translate TestTokens"},
	{path: "spec.jwtRules.audiences", note: "The JWT must contain one of these audiences, or the response is 403. All other JWT errors give 401. If unset, any audience is accepted.", test: "translate TestTokens"},
	{path: "spec.jwtRules.jwks", note: "Inline public keys: RSA of 2048 bits or more, P-256, P-384, P-521 or Ed25519.", test: "config TestKeySet"},
	{path: "spec.jwtRules.jwksUri", note: "An https URL, or an http URL of a service in this cluster (`NAME`, `NAME.NAMESPACE`, `NAME.NAMESPACE.svc` or its full name). The control plane, not the proxy, fetches the keys every 5 minutes. Without `jwks` and `jwksUri`, the URL is discovered from the issuer's `/.well-known/openid-configuration`.", test: "controlplane/world/jwks TestFetch"},
	{path: "spec.jwtRules.timeout", standard: "5s", note: "Timeout of one JWKS fetch, at most 30s.", test: "controlplane/world/jwks TestFetch"},
	{path: "spec.jwtRules.fromHeaders.name", note: "If none of `fromHeaders`, `fromParams` and `fromCookies` is set, the JWT is read from `Authorization: Bearer` and the `access_token` query parameter.", test: "translate TestTokens"},
	{path: "spec.jwtRules.fromHeaders.prefix", test: "translate TestTokens"},
	{path: "spec.jwtRules.fromParams", test: "translate TestTokens"},
	{path: "spec.jwtRules.fromCookies", test: "translate TestTokens"},
	{path: "spec.jwtRules.forwardOriginalToken", standard: "false", note: "A JWT in a query parameter or cookie is always forwarded to the application.", test: "translate TestTokens"},
	{path: "spec.jwtRules.outputPayloadToHeader", note: "Clients cannot forge the value that the application receives, not even with [another spelling](http.md#header-spellings) of the name. At a gateway, a client's own value can still select a route, as in Istio.", test: "translate TestTokens"},
	{path: "spec.jwtRules.outputClaimToHeaders.header", note: "Clients cannot forge the value that the application receives, not even with [another spelling](http.md#header-spellings) of the name. At a gateway, a client's own value can still select a route, as in Istio.", test: "translate TestTokens"},
	{path: "spec.jwtRules.outputClaimToHeaders.claim", note: "Dots select nested claims.", test: "translate TestTokens"},
	{path: "spec.jwtRules.presence", values: []string{"OPTIONAL"}, standard: "OPTIONAL", note: "To require a JWT, use `requestPrincipals` in an AuthorizationPolicy.", test: "config TestRequiredTokenFailsClosed"},
	{path: "spec.jwtRules.spaceDelimitedClaims", standard: "scope, permission", note: "The claims that you list are used in addition to `scope` and `permission`.", test: "translate TestTokens"},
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
		m.invalid([]any{"spec", "jwtRules"}, "%d issuers exceed the limit of %d", len(spec.JwtRules), maxIssuers)("use a separate RequestAuthentication for each application")
		return nil
	}
	for i, r := range spec.JwtRules {
		a.Issuers = append(a.Issuers, m.issuer(r, "spec", "jwtRules", i))
	}
	if len(spec.JwtRules) == 0 {
		m.info(mesh.CodeNoRule, []any{"spec"}, "the RequestAuthentication has no jwtRules, so it verifies no JWT")("add an issuer to spec.jwtRules")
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
		m.invalid(below("issuer"), "the JWT rule has no issuer")("set issuer to the iss claim of the JWTs")
	}
	for field, list := range map[string][]string{
		"audiences": r.GetAudiences(), "fromParams": r.GetFromParams(), "fromCookies": r.GetFromCookies(), "spaceDelimitedClaims": r.GetSpaceDelimitedClaims(),
	} {
		m.words(list, below(field))
	}
	if len(r.GetFromHeaders()) > maxTokenPlaces {
		m.invalid(below("fromHeaders"), "%d headers exceed the limit of %d", len(r.GetFromHeaders()), maxTokenPlaces)
	}
	for i, h := range r.GetFromHeaders() {
		name := strings.ToLower(h.GetName())
		if !headerName(name) || !printable(h.GetPrefix()) {
			m.invalid(below("fromHeaders", i), "header name %q or its prefix is invalid", h.GetName())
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
			m.invalid(here, "header %s is listed twice", name)("use a different header for each claim")
		case c.GetClaim() == "" || !printable(c.GetClaim()):
			m.invalid(here, "the claim name is missing or malformed")("set claim, for example to sub")
		case m.settable(name, true, append(here, "header")):
			p.ClaimToHeaders = append(p.ClaimToHeaders, &jwtv3.JwtClaimToHeader{HeaderName: name, ClaimName: c.GetClaim()})
		}
		seen[name] = true
	}
	out := rule.Issuer{Origin: m.origin(at...), SetsHeaders: p.ForwardPayloadHeader != "" || len(p.ClaimToHeaders) > 0}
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
			m.invalid(below("timeout"), "%v must be greater than 0 and at most 30s", out.Timeout)
		}
	}
	var problem string
	switch {
	case r.GetJwks() != "" && r.GetJwksUri() != "":
		m.invalid(below("jwksUri"), "jwksUri cannot be combined with jwks")("remove one of the two")
	case r.GetJwks() != "":
		keys, problem := KeySet([]byte(r.GetJwks()))
		if problem != "" {
			m.invalid(below("jwks"), "jwks cannot verify any JWT: %s", problem)("copy the key set from the issuer's jwks_uri")
		}
		out.Timeout = 0
		p.JwksSourceSpecifier = &jwtv3.JwtProvider_LocalJwks{LocalJwks: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: keys}}}
	case r.GetJwksUri() != "":
		if out.KeysAt, problem = ResolveKeysAddress(m.item.ClusterDomain.CanonicalURL(r.GetJwksUri()), m.item.Namespace); problem != "" {
			m.invalid(below("jwksUri"), "keys cannot be fetched from jwksUri: %s", problem)(
				"use https://, or http://NAME.NAMESPACE.%s for a service of this cluster, or put the keys into jwks", mesh.ClusterLocalDomain)
		}
	default:
		if out.KeysAt, problem = ResolveKeysAddress(m.item.ClusterDomain.CanonicalURL(strings.TrimSuffix(r.GetIssuer(), "/")+Discovery), m.item.Namespace); problem != "" {
			m.invalid(at, "the JWT rule has neither jwks nor jwksUri, and the issuer is not a URL that supports OpenID discovery")("put the issuer's public keys into jwks, or their URL into jwksUri")
		}
	}
}

// words checks a list of names.
func (m *maker) words(list []string, at []any) {
	if len(list) > maxTokenPlaces {
		m.invalid(at, "%d values exceed the limit of %d", len(list), maxTokenPlaces)
	}
	for i, word := range list {
		if word == "" || len(word) > maxPattern || !printable(word) {
			m.invalid(append(slices.Clone(at), i), "a value must have 1 to %d characters and no control characters", maxPattern)
		}
	}
}
