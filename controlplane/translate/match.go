package translate

import (
	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	httpinspectorv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/http_inspector/v3"
	networkv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
)

// Building blocks of a listener's filter chain matcher. Unlike a FilterChainMatch, the matcher can lead to one chain in
// several ways, and a change of the matcher drains no connection.
// https://www.envoyproxy.io/docs/envoy/latest/intro/arch_overview/advanced/matching/matching_listener

type (
	predicate = xdsmatcherv3.Matcher_MatcherList_Predicate
	branch    = xdsmatcherv3.Matcher_MatcherList_FieldMatcher
	choice    = xdsmatcherv3.Matcher_OnMatch
)

func when(p *predicate, then *choice) *branch { return &branch{Predicate: p, OnMatch: then} }

// firstOf matches the first branch whose predicate holds. There must be at least one branch.
func firstOf(otherwise *choice, branches ...*branch) *xdsmatcherv3.Matcher {
	return &xdsmatcherv3.Matcher{
		MatcherType: &xdsmatcherv3.Matcher_MatcherList_{MatcherList: &xdsmatcherv3.Matcher_MatcherList{Matchers: branches}},
		OnNoMatch:   otherwise,
	}
}

// byPort matches the destination port, in decimal. There must be at least one port.
func byPort(otherwise *choice, ports map[string]*choice) *xdsmatcherv3.Matcher {
	return &xdsmatcherv3.Matcher{OnNoMatch: otherwise, MatcherType: &xdsmatcherv3.Matcher_MatcherTree_{MatcherTree: &xdsmatcherv3.Matcher_MatcherTree{
		Input:    extension("port", &networkv3.DestinationPortInput{}),
		TreeType: &xdsmatcherv3.Matcher_MatcherTree_ExactMatchMap{ExactMatchMap: &xdsmatcherv3.Matcher_MatcherTree_MatchMap{Map: ports}},
	}}}
}

func nested(m *xdsmatcherv3.Matcher) *choice {
	return &choice{OnMatch: &xdsmatcherv3.Matcher_OnMatch_Matcher{Matcher: m}}
}

func inputMatches(input proto.Message, value *xdsmatcherv3.StringMatcher) *predicate {
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{
		SinglePredicate: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
			Input:   extension("input", input),
			Matcher: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{ValueMatch: value},
		},
	}}
}

func inputContains(input proto.Message, text string) *predicate {
	return inputMatches(input, &xdsmatcherv3.StringMatcher{MatchPattern: &xdsmatcherv3.StringMatcher_Contains{Contains: text}})
}

// offers holds if the list of application protocols contains a text. Envoy writes the list as 'a','b'.
func offers(text string) *predicate {
	return inputContains(&networkv3.ApplicationProtocolInput{}, text)
}

func either(a, b *predicate) *predicate {
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_OrMatcher{
		OrMatcher: &xdsmatcherv3.Matcher_MatcherList_Predicate_PredicateList{Predicate: []*predicate{a, b}},
	}}
}

func bothHold(a, b *predicate) *predicate {
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_AndMatcher{
		AndMatcher: &xdsmatcherv3.Matcher_MatcherList_Predicate_PredicateList{Predicate: []*predicate{a, b}},
	}}
}

func negated(p *predicate) *predicate {
	return &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_NotMatcher{NotMatcher: p}}
}

// isSidecar holds for the TLS handshake of a sidecar or gateway. Those of releases without [alpnMesh], and workloads of linked
// trust domains, are recognised by a label of their SNI that no host name has.
func isSidecar() *predicate {
	return either(offers("'"+alpnMesh), inputContains(&networkv3.ServerNameInput{}, "outbound_."))
}

func isTLS() *predicate { return inputContains(&networkv3.TransportProtocolInput{}, "tls") }

// isHTTP holds if the client offers HTTP in its TLS handshake, or if the HTTP inspector found http/1.0, http/1.1 or h2c.
func isHTTP() *predicate { return either(offers("'h2"), offers("http")) }

// httpInspector detects HTTP in the first bytes of a connection that the TLS inspector has not claimed.
func httpInspector() *listenerv3.ListenerFilter {
	return &listenerv3.ListenerFilter{
		Name:       "envoy.filters.listener.http_inspector",
		ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: pack(&httpinspectorv3.HttpInspector{})},
	}
}

// onPorts limits a listener filter to destination ports, of which there must be at least one.
func onPorts(f *listenerv3.ListenerFilter, ports []uint32) *listenerv3.ListenerFilter {
	f.FilterDisabled = &listenerv3.ListenerFilterChainMatchPredicate{Rule: &listenerv3.ListenerFilterChainMatchPredicate_NotMatch{NotMatch: anyPortOf(ports)}}
	return f
}

// exceptOnPorts disables a listener filter on destination ports, of which there must be at least one.
func exceptOnPorts(f *listenerv3.ListenerFilter, ports []uint32) *listenerv3.ListenerFilter {
	f.FilterDisabled = anyPortOf(ports)
	return f
}

func anyPortOf(ports []uint32) *listenerv3.ListenerFilterChainMatchPredicate {
	var ranges []*listenerv3.ListenerFilterChainMatchPredicate
	for _, port := range ports {
		ranges = append(ranges, &listenerv3.ListenerFilterChainMatchPredicate{Rule: &listenerv3.ListenerFilterChainMatchPredicate_DestinationPortRange{
			DestinationPortRange: &typev3.Int32Range{Start: int32(port), End: int32(port) + 1},
		}})
	}
	if len(ranges) == 1 {
		return ranges[0]
	}
	return &listenerv3.ListenerFilterChainMatchPredicate{Rule: &listenerv3.ListenerFilterChainMatchPredicate_OrMatch{
		OrMatch: &listenerv3.ListenerFilterChainMatchPredicate_MatchSet{Rules: ranges},
	}}
}
