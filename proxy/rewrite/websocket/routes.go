package websocket

import (
	"iter"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	ondemandv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/on_demand/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/xds/packed"
	"isthmus.dev/isthmus/xds/xdsname"
)

// loaderIdle makes the loader run for a route without requesting its cluster. A JWT can still select another route.
var loaderIdle = packed.New(&ondemandv3.PerRouteConfig{})

// dropTwins makes a virtual host's handshakes use the Envoy clusters that do not exist instead of their twins, so that they fail
// without waiting. It reports whether there were any.
func dropTwins(host *routev3.VirtualHost, exists func(cluster string) bool) (dropped bool) {
	branches := host.GetMatcher().GetMatcherList().GetMatchers()
	if len(branches) == 0 {
		return false
	}
	action, routes := branches[0].GetOnMatch().GetAction(), &routev3.RouteList{}
	if action.GetName() != xdsname.HandshakeRoutes || action.GetTypedConfig().UnmarshalTo(routes) != nil {
		return false
	}
	for _, route := range routes.Routes {
		for name, filters := range targets(route) {
			if original, twin := strings.CutPrefix(*name, xdsname.TwinPrefix); twin && !exists(original) {
				*name, dropped = original, true
				delete(filters, xdsname.TwinLoader)
			}
		}
		if filters := route.TypedPerFilterConfig; filters != nil && filters[xdsname.TwinLoader] == nil {
			filters[xdsname.TwinLoader] = loaderIdle
		}
	}
	if dropped {
		action.TypedConfig = packed.New(routes)
	}
	return dropped
}

// targets yields the name of each Envoy cluster of a route, with the filter settings that apply to it.
func targets(route *routev3.Route) iter.Seq2[*string, map[string]*anypb.Any] {
	return func(yield func(*string, map[string]*anypb.Any) bool) {
		if single, ok := route.GetRoute().GetClusterSpecifier().(*routev3.RouteAction_Cluster); ok {
			yield(&single.Cluster, route.TypedPerFilterConfig)
		}
		for _, share := range route.GetRoute().GetWeightedClusters().GetClusters() {
			if !yield(&share.Name, share.TypedPerFilterConfig) {
				return
			}
		}
	}
}
