package ondemand

import (
	"strings"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	networkv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/xds/packed"
)

type (
	predicate  = matcherv3.Matcher_MatcherList_Predicate
	predicates = matcherv3.Matcher_MatcherList_Predicate_PredicateList
)

// passExternalTLS narrows the catch-all's last branch, which sends the named ports to the agent, so that TLS takes it only with
// one of some names. Other TLS then gets the outbound traffic policy.
func passExternalTLS(catchAll *matcherv3.Matcher, names []string) {
	branches := catchAll.GetMatcherList().GetMatchers()
	if len(branches) == 0 {
		return
	}
	last := branches[len(branches)-1]
	if last.GetPredicate().GetNotMatcher() == nil { // no other branch starts with a negation
		return
	}
	isTLS := matches(&networkv3.TransportProtocolInput{}, "tls")
	wanted := []*predicate{{MatchType: &matcherv3.Matcher_MatcherList_Predicate_NotMatcher{NotMatcher: isTLS}}}
	for _, name := range names {
		wanted = append(wanted, matches(&networkv3.ServerNameInput{}, name))
	}
	either := &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_OrMatcher{OrMatcher: &predicates{Predicate: wanted}}}
	both := &predicates{Predicate: []*predicate{last.Predicate, either}}
	last.Predicate = &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_AndMatcher{AndMatcher: both}}
}

// matches compares an input with a text, which may start with a wildcard.
func matches(input proto.Message, text string) *predicate {
	value := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: text}}
	if suffix, wild := strings.CutPrefix(text, "*"); wild {
		value.MatchPattern = &matcherv3.StringMatcher_Suffix{Suffix: suffix}
	}
	return &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{
		SinglePredicate: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
			Input:   &xdscorev3.TypedExtensionConfig{Name: "input", TypedConfig: packed.New(input)},
			Matcher: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{ValueMatch: value},
		},
	}}
}
