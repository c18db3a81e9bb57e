package translate

import (
	"fmt"
	"slices"
	"strings"

	corev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	inputv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds/xdsname"
)

// Requests of methods that may be repeated are retried in more cases than others. So a virtual host has its routes twice, and the method of
// a request is looked at once, before any route: a condition in each of them would cost every request as often as it passes a route by.

// safe takes the requests of methods that may be repeated.
var safe = rule.Encode(&matcherv3.Matcher_MatcherList_FieldMatcher{Predicate: &matcherv3.Matcher_MatcherList_Predicate{
	MatchType: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{SinglePredicate: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
		Input: &corev3.TypedExtensionConfig{Name: "method", TypedConfig: pack(&inputv3.HttpRequestHeaderMatchInput{HeaderName: ":method"})},
		Matcher: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{ValueMatch: &matcherv3.StringMatcher{
			MatchPattern: &matcherv3.StringMatcher_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{
				EngineType: &matcherv3.RegexMatcher_GoogleRe2{GoogleRe2: &matcherv3.RegexMatcher_GoogleRE2{}}, Regex: resilience.IdempotentMethods,
			}},
		}},
	}},
}})

// Fields on the way to routes that a method is looked at before.
var (
	byMethod = struct{ matcher, list, one, taken, rest, action, name, config fieldNumber }{
		number(&routev3.VirtualHost{}, "matcher"), number(&matcherv3.Matcher{}, "matcher_list"), number(&matcherv3.Matcher_MatcherList{}, "matchers"),
		number(&matcherv3.Matcher_MatcherList_FieldMatcher{}, "on_match"), number(&matcherv3.Matcher{}, "on_no_match"),
		number(&matcherv3.Matcher_OnMatch{}, "action"), number(&corev3.TypedExtensionConfig{}, "name"), number(&corev3.TypedExtensionConfig{}, "typed_config"),
	}
	listed    = number(&routev3.RouteList{}, "routes")
	routeList = "type.googleapis.com/" + string(proto.MessageName(&routev3.RouteList{}))
)

// requestKind selects one of a virtual host's lists of routes.
type requestKind uint8

const (
	otherRequest     requestKind = iota
	safeRequest                  // its method may be repeated
	handshakeRequest             // a GET that opens a WebSocket
)

// routeLists name the lists in a virtual host's matcher.
var routeLists = [...]string{otherRequest: "others", safeRequest: "repeated", handshakeRequest: xdsname.HandshakeRoutes}

// writeRoutes appends the routes of a virtual host for a port, in their order, and after them last, if there is one. Only requests that may
// not be repeated CONNECT.
func writeRoutes(l *linker, port uint32, all, connect []Linked, last rule.Fragment) {
	write := func(field fieldNumber, routes []Linked, kind requestKind) {
		for i := range routes {
			routes[i].write(l, field, port, kind)
		}
		if last != nil && kind == handshakeRequest {
			l.message(field, last, runsLoader)
		} else if last != nil {
			l.message(field, last)
		}
	}
	others := slices.Concat(all, connect)
	repeats := slices.ContainsFunc(all, func(r Linked) bool { return r.Problem == "" && r.Rule.Idempotent != nil })
	forGET := others
	if repeats {
		forGET = all
	}
	twins := slices.ContainsFunc(forGET, Linked.leadsToTwin)
	if !repeats && !twins {
		write(virtualHost.routes, others, otherRequest)
		return
	}
	on := func(field fieldNumber, routes []Linked, kind requestKind) {
		outer := l.open(field)
		action := l.open(byMethod.action)
		l.text(byMethod.name, routeLists[kind])
		config := l.open(byMethod.config)
		l.text(anyFields.url, routeList)
		value := l.open(anyFields.value)
		write(listed, routes, kind)
		for _, at := range []int{value, config, action, outer} {
			l.close(at)
		}
	}
	branch := func(predicate rule.Fragment, kind requestKind) {
		one := l.open(byMethod.one)
		l.fragment(predicate)
		on(byMethod.taken, forGET, kind)
		l.close(one)
	}
	matcher := l.open(byMethod.matcher)
	list := l.open(byMethod.list)
	if twins {
		branch(isHandshake, handshakeRequest)
	}
	if repeats {
		branch(safe, safeRequest)
	}
	l.close(list)
	on(byMethod.rest, others, otherRequest)
	l.close(matcher)
}

// RoutesFor are the routes that requests of a method are compared with, in their order. Those of [Link] are the first, in its order.
// A WebSocket's handshake has those of GET, with other Envoy clusters.
func RoutesFor(v *routev3.VirtualHost, method string) ([]*routev3.Route, error) {
	m := v.GetMatcher()
	if m == nil {
		return v.GetRoutes(), nil
	}
	on := m.GetOnNoMatch()
	for _, b := range m.GetMatcherList().GetMatchers() {
		forSafe := b.GetOnMatch().GetAction().GetName() == routeLists[safeRequest]
		if forSafe && slices.Contains(strings.Split(resilience.IdempotentMethods, "|"), method) {
			on = b.GetOnMatch()
		}
	}
	routes := &routev3.RouteList{}
	if err := anypb.UnmarshalTo(on.GetAction().GetTypedConfig(), routes, proto.UnmarshalOptions{}); err != nil {
		return nil, fmt.Errorf("read the routes of virtual host %s for %s: %w", v.GetName(), method, err)
	}
	return routes.GetRoutes(), nil
}
