package translate

import (
	"slices"
	"strings"
	"time"

	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	ondemandv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/on_demand/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	inputv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds/xdsname"
)

// A WebSocket uses the twin of its route's Envoy cluster, which the agent makes on request (proxy/rewrite/websocket). A virtual
// host has a copy of its routes for GET that leads to the twins, and a filter holds the handshake while Envoy requests one.

// twinTimeout outlasts the 15 s for which another cluster may warm. Envoy requests no cluster meanwhile.
const twinTimeout = 20 * time.Second

var (
	twinLoader = &hcmv3.HttpFilter{
		Name: xdsname.TwinLoader, Disabled: true, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: pack(&ondemandv3.OnDemand{})},
	}
	// runsLoader is for every other route of a handshake: its first route decides which filters run, and a JWT can then select
	// another.
	runsLoader = rule.Encode(&routev3.Route{
		TypedPerFilterConfig: map[string]*anypb.Any{xdsname.TwinLoader: pack(&ondemandv3.PerRouteConfig{})},
	})
	// With these settings, the loader also requests the target's cluster if Envoy lacks it.
	loadTwin = map[string]*anypb.Any{
		xdsname.TwinLoader: pack(&ondemandv3.PerRouteConfig{Odcds: &ondemandv3.OnDemandCds{Source: ads(), Timeout: duration(twinTimeout)}}),
	}
	routeLoadsTwin = rule.Encode(&routev3.Route{TypedPerFilterConfig: loadTwin})
	shareLoadsTwin = rule.Encode(&routev3.WeightedCluster_ClusterWeight{TypedPerFilterConfig: loadTwin})

	// isHandshake costs other requests one header lookup, however many routes there are. It tests the method because the routes
	// for GET repeat requests. Envoy gives an extended CONNECT of HTTP/2 the same form.
	isHandshake = rule.Encode(&branch{Predicate: bothHold(headerIs("upgrade", "websocket"), headerIs(":method", "GET"))})
)

func headerIs(name, value string) *predicate {
	return &predicate{MatchType: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{
		SinglePredicate: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
			Input: extension(name, &inputv3.HttpRequestHeaderMatchInput{HeaderName: name}),
			Matcher: &matcherv3.Matcher_MatcherList_Predicate_SinglePredicate_ValueMatch{
				ValueMatch: &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Exact{Exact: value}, IgnoreCase: true},
			},
		},
	}}
}

// withTwinLoader does not depend on the routes, whose changes would otherwise close connections.
//
// The loader follows a gateway's authorization, because the filters up to there can select another route. It precedes the rate
// limit and the resolver of wildcard hosts, which skip a request whose cluster is missing.
func withTwinLoader(filters []*hcmv3.HttpFilter) []*hcmv3.HttpFilter {
	at := 0
	for i, f := range filters {
		if f.GetTypedConfig().MessageIs(&rbacv3.RBAC{}) {
			at = i + 1
		}
	}
	return slices.Insert(slices.Clip(filters), at, twinLoader)
}

// clusterFor returns the Envoy cluster that a kind of request uses in place of cluster, and whether that is a twin.
func clusterFor(kind requestKind, cluster string) (name string, twin bool) {
	if kind == handshakeRequest && hasTwin(cluster) {
		return xdsname.TwinPrefix + cluster, true
	}
	return cluster, false
}

func hasTwin(cluster string) bool { return strings.HasPrefix(cluster, xdsname.OutboundPrefix) }

// leadsToTwin reports whether the route's handshakes need a route of their own.
func (r Linked) leadsToTwin() bool {
	return r.Problem == "" && r.Rule.Reply == nil && slices.ContainsFunc(r.Targets, func(to Resolved) bool { return hasTwin(to.Cluster) })
}
