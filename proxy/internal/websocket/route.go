package websocket

import (
	"bytes"
	"net/http"
	"strings"

	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	inputv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/internal/xdsname"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

type predicate = matcherv3.Matcher_MatcherList_Predicate

// isHandshake costs other requests one header lookup, however many routes there are. It tests the method because the routes
// for GET repeat requests. Envoy gives an extended CONNECT of HTTP/2 the same form.
var isHandshake = &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_AndMatcher{
	AndMatcher: &matcherv3.Matcher_MatcherList_Predicate_PredicateList{
		Predicate: []*predicate{headerIs("upgrade", "websocket"), headerIs(":method", http.MethodGet)},
	},
}}

func headerIs(name, value string) *predicate {
	return &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{
		SinglePredicate: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
			Input: &xdscorev3.TypedExtensionConfig{Name: name, TypedConfig: pack(&inputv3.HttpRequestHeaderMatchInput{HeaderName: name})},
			Matcher: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{
				ValueMatch: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: value}, IgnoreCase: true},
			},
		},
	}}
}

// withHandshakeRoutes gives each virtual host a copy of its routes for GET, which handshakes use and which leads to the twins.
func withHandshakeRoutes(call *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	if !bytes.Contains(r.Body.GetValue(), []byte(xdsname.OutboundPrefix)) {
		return r, nil
	}
	config := &routev3.RouteConfiguration{}
	if err := r.Body.UnmarshalTo(config); err != nil {
		return r, err
	}
	for _, host := range config.VirtualHosts {
		routes, err := routesForGET(host)
		if err != nil {
			return r, err
		}
		if !leadToTwins(call, routes) {
			continue
		}
		if err := addHandshakeRoutes(host, routes); err != nil {
			return r, err
		}
	}
	return xds.New(r.Name, config)
}

// routesForGET returns a copy. A virtual host has either one list of routes, or a matcher whose first branch takes the safe methods.
func routesForGET(host *routev3.VirtualHost) (*routev3.RouteList, error) {
	branches := host.GetMatcher().GetMatcherList().GetMatchers()
	if len(branches) == 0 {
		return proto.CloneOf(&routev3.RouteList{Routes: host.Routes}), nil
	}
	routes := &routev3.RouteList{}
	return routes, branches[0].GetOnMatch().GetAction().GetTypedConfig().UnmarshalTo(routes)
}

// leadToTwins changes routes, and reports whether any of them names a twin now. A cluster that does not exist keeps its name,
// so that its share of the handshakes fails without waiting for a twin.
func leadToTwins(call *rewrite.Call, routes *routev3.RouteList) (changed bool) {
	lead := func(name *string, filters *map[string]*anypb.Any) {
		if strings.HasPrefix(*name, xdsname.OutboundPrefix) && call.Has(xds.ClusterType, *name) {
			*name, changed = twinPrefix+*name, true
			configureLoader(filters, loaderActive)
		}
	}
	for _, route := range routes.Routes {
		// A request's first route decides which filters run, and a JWT can then select any other.
		configureLoader(&route.TypedPerFilterConfig, loaderEnabled)
		if single, ok := route.GetRoute().GetClusterSpecifier().(*routev3.RouteAction_Cluster); ok {
			lead(&single.Cluster, &route.TypedPerFilterConfig)
		}
		for _, share := range route.GetRoute().GetWeightedClusters().GetClusters() {
			lead(&share.Name, &share.TypedPerFilterConfig)
		}
	}
	return changed
}

func configureLoader(filters *map[string]*anypb.Any, config *anypb.Any) {
	if *filters == nil {
		*filters = map[string]*anypb.Any{}
	}
	(*filters)[loaderName] = config
}

func addHandshakeRoutes(host *routev3.VirtualHost, routes *routev3.RouteList) error {
	handshakes, err := use("websocket", routes)
	if err != nil {
		return err
	}
	others := host.GetMatcher().GetOnNoMatch()
	if host.Matcher == nil {
		if others, err = use("others", &routev3.RouteList{Routes: host.Routes}); err != nil {
			return err
		}
	}
	branches := []*matcherv3.Matcher_MatcherList_FieldMatcher{{Predicate: isHandshake, OnMatch: handshakes}}
	branches = append(branches, host.GetMatcher().GetMatcherList().GetMatchers()...)
	host.Routes, host.Matcher = nil, &matcherv3.Matcher{
		MatcherType: &matcherv3.Matcher_MatcherList_{MatcherList: &matcherv3.Matcher_MatcherList{Matchers: branches}}, OnNoMatch: others,
	}
	return nil
}

// use returns the action of a matcher that selects a list of routes.
func use(name string, routes *routev3.RouteList) (*matcherv3.Matcher_OnMatch, error) {
	action := &xdscorev3.TypedExtensionConfig{Name: name, TypedConfig: &anypb.Any{}}
	return &matcherv3.Matcher_OnMatch{OnMatch: &matcherv3.Matcher_OnMatch_Action{Action: action}}, repack(action.TypedConfig, routes)
}
