package translate

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
)

// Envoy's RBAC filter costs several times more than the match that it evaluates. Inbound routes therefore start with shortcuts:
// copies that match only clients which the check of the client's cluster would allow, and that disable its filter.
//
// A shortcut denies nothing. Every other client reaches the original routes and the check. Both are in one route
// configuration, so an eviction applies to the next request of an open connection with or without shortcuts.

var uncheckedRoute = map[string]*anypb.Any{rbacFilter: pack(&routev3.FilterConfig{Disabled: true})}

// withShortcuts prepends the shortcuts for some of the callers to routes. The routes must have no policies: their denials are
// told apart from those of the check by the result that its filter records.
func (v *view) withShortcuts(c callers, routes []*routev3.Route) []*routev3.Route {
	if len(c.refused) > 0 {
		return routes // a route cannot negate a match
	}
	c.links, c.istio = nil, ""
	allowed := []*matcherv3.FilterStateMatcher{peerMatch(v.callerRegex(c))}
	if c.noEdge {
		allowed = append(allowed, peerMatch(`spiffe://[^/]*/ns/`+anythingBut(mesh.SystemNamespace+"/sa/"+mesh.EdgeAccount)))
	}
	var out []*routev3.Route
	for _, r := range routes {
		shortcut := proto.CloneOf(r)
		shortcut.Match.FilterState, shortcut.TypedPerFilterConfig = allowed, uncheckedRoute
		out = append(out, shortcut)
	}
	return append(out, routes...)
}
