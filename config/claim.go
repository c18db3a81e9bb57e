package config

import (
	"strings"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"

	"isthmus.dev/isthmus/rule"
)

// What an AuthorizationPolicy may ask of a caller's token. Only what a RequestAuthentication has verified is there to be asked:
// without one, no condition on a token holds.

// requestAttributes are those of a token by key, each with the claim that it is.
var requestAttributes = map[string][]string{"request.auth.audiences": {"aud"}, "request.auth.presenter": {"azp"}}

const (
	requestPrincipalKey = "request.auth.principal"
	claimsKey           = "request.auth.claims"
)

// tokenCondition reads a key that asks for a token.
func tokenCondition(key string) (condition, bool) {
	if key == requestPrincipalKey {
		return condition{http: true, token: true, who: requestPrincipal}, true
	}
	claim, ok := requestAttributes[key]
	if path, inside := strings.CutPrefix(key, claimsKey); inside {
		claim, ok = claimPath(path)
	}
	return condition{http: true, token: true, who: func(v string, _ bool) (*rbacv3.Principal, string) { return claimIs(claim, wildText(v)), "" }}, ok
}

// claimPath reads "[a][b]", the claim b inside of a.
func claimPath(s string) ([]string, bool) {
	var out []string
	for s != "" {
		name, rest, closed := strings.Cut(strings.TrimPrefix(s, "["), "]")
		if s[0] != '[' || !closed || name == "" || strings.Contains(name, "[") || !printable(name) || len(out) == 16 {
			return nil, false
		}
		out, s = append(out, name), rest
	}
	return out, len(out) > 0
}

// claimIs matches a claim that is a text, or a list in which the text is.
func claimIs(path []string, text *matcherv3.StringMatcher) *rbacv3.Principal {
	return &rbacv3.Principal{Identifier: &rbacv3.Principal_SourcedMetadata{SourcedMetadata: &rbacv3.SourcedMetadata{MetadataMatcher: claimMatch(path, text)}}}
}

// claimMatch is claimIs for whoever reads the metadata of a request; nil matches a claim of any kind that is there.
func claimMatch(path []string, text *matcherv3.StringMatcher) *matcherv3.MetadataMatcher {
	m := &matcherv3.MetadataMatcher{Filter: rule.TokenMetadata, Value: &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_PresentMatch{PresentMatch: true}}}
	if text != nil {
		one := &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_StringMatch{StringMatch: text}}
		list := &matcherv3.ValueMatcher{MatchPattern: &matcherv3.ValueMatcher_ListMatch{ListMatch: &matcherv3.ListMatcher{MatchPattern: &matcherv3.ListMatcher_OneOf{OneOf: one}}}}
		m.Value.MatchPattern = &matcherv3.ValueMatcher_OrMatch{OrMatch: &matcherv3.OrMatcher{ValueMatchers: []*matcherv3.ValueMatcher{one, list}}}
	}
	for _, key := range append([]string{rule.TokenPayload}, path...) {
		m.Path = append(m.Path, &matcherv3.MetadataMatcher_PathSegment{Segment: &matcherv3.MetadataMatcher_PathSegment_Key{Key: key}})
	}
	return m
}

// requestPrincipal matches "<issuer>/<subject>" with an asterisk at one end at most. The last slash divides the two, as in Istio,
// since an issuer may be an URL; to keep out, any of them may: a subject can have slashes, too.
func requestPrincipal(value string, wide bool) (*rbacv3.Principal, string) {
	if strings.Contains(strings.TrimSuffix(strings.TrimPrefix(value, "*"), "*"), "*") || len(value) > 1 && value[0] == '*' && strings.HasSuffix(value, "*") && !strings.Contains(value, "/") {
		return nil, "the wildcard * is allowed only at the start or the end"
	}
	and := func(issuer, subject string) *rbacv3.Principal {
		return &rbacv3.Principal{Identifier: &rbacv3.Principal_AndIds{AndIds: &rbacv3.Principal_Set{Ids: []*rbacv3.Principal{
			claimIs([]string{"iss"}, wildText(issuer)), claimIs([]string{"sub"}, wildText(subject)),
		}}}}
	}
	last := strings.LastIndex(value, "/")
	switch {
	case last < 0 && strings.HasPrefix(value, "*"): // the end of a subject, or any principal
		return and("*", value), ""
	case last < 0 && strings.HasSuffix(value, "*"):
		return and(value, "*"), ""
	case last < 0:
		return nil, "a request principal must have the form <issuer>/<subject>"
	}
	var any []*rbacv3.Principal
	for at := last; at >= 0; at = strings.LastIndex(value[:at], "/") {
		if any = append(any, and(value[:at], value[at+1:])); !wide || len(any) == 16 {
			break
		}
	}
	return &rbacv3.Principal{Identifier: &rbacv3.Principal_OrIds{OrIds: &rbacv3.Principal_Set{Ids: any}}}, ""
}
