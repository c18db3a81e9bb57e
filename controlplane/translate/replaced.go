package translate

import (
	"regexp"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	statevaluev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/common/set_filter_state/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	statev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/set_filter_state/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"isthmus.dev/isthmus/rule"
)

// Connections that were made with a member's lost key close when its root CA is retired, and no others do. Routes end those
// of HTTP ports, and the agent resets sessions. See docs/design/trust.md#closing-the-connections-of-a-lost-key.
//
// A route denies the next request and sends a GOAWAY. The agent reads the lost keys' issuers from the text that precedes the trust
// anchors. The rotation waits until the pods that outlived their control plane's state have new certificates.
//
// Rejected alternatives:
//   - Drain every filter chain, as a forced rotation does. It closes the sessions between all other clusters.
//   - Close the member's connections that predate the retirement. It closes those of the new key too.
//   - Allow only the member's current issuer. A proxy whose control plane is down would deny the member after its next rejoin.

// issuerKey is the filter state with the issuer of the client's certificate, a space, and its URI SANs.
const issuerKey = "isthmus.issuer"

// identifyClient returns the network filter that stores issuerKey and more values, before a route is chosen.
func identifyClient(more ...*statevaluev3.FilterStateValue) *listenerv3.Filter {
	issuer := stateValue(issuerKey, "%DOWNSTREAM_PEER_ISSUER% %DOWNSTREAM_PEER_URI_SAN%")
	issuer.FactoryKey = "envoy.string"
	return filter("envoy.filters.network.set_filter_state", &statev3.Config{OnDownstreamTlsHandshake: append(more, issuer)})
}

// drainConnection closes a request's connection gracefully. The route's 403 is marked as for an evicted cluster, so a client
// with a new certificate may retry. The check of callers would respond before the script runs.
var drainConnection = map[string]*anypb.Any{
	askFilter: chainOf(&corev3.TypedExtensionConfig{Name: "isthmus.drain", TypedConfig: pack(&luav3.Lua{
		DefaultSourceCode: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{
			InlineString: "function envoy_on_request(handle) handle:streamInfo():drainConnectionUponCompletion() end",
		}},
	})}),
	rbacFilter: uncheckedRoute[rbacFilter],
}

// withoutReplaced prepends the routes for clients whose intermediate CA is replaced.
func (v *view) withoutReplaced(routes []*routev3.Route) []*routev3.Route {
	if len(v.trust.Replaced) == 0 {
		return routes
	}
	var clients []string
	for _, issuer := range v.trust.Replaced {
		clients = append(clients, regexp.QuoteMeta(issuer.Name+" spiffe://"+string(issuer.TrustDomain)+"/"))
	}
	replaced := &matcherv3.FilterStateMatcher{
		Key: issuerKey, Matcher: &matcherv3.FilterStateMatcher_StringMatch{StringMatch: regex("(" + strings.Join(clients, "|") + ").*")},
	}
	connect := &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_ConnectMatcher_{ConnectMatcher: &routev3.RouteMatch_ConnectMatcher{}}}
	var out []*routev3.Route
	for _, match := range []*routev3.RouteMatch{rule.AnyPath(), connect} {
		match.FilterState = []*matcherv3.FilterStateMatcher{replaced}
		out = append(out, &routev3.Route{
			Name: "replaced", Match: match, TypedPerFilterConfig: drainConnection,
			Action: &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: 403}},
		})
	}
	return append(out, routes...)
}

// writeRebuilt changes the Envoy clusters of a member that has rejoined without its state. Envoy then drains their pools, so
// proxies that kept running reconnect with their new certificates before servers deny the old ones. Sessions stay open.
func (s Self) writeRebuilt(l *linker) {
	if s.rebuilt == 0 {
		return
	}
	mark := &structpb.Struct{Fields: map[string]*structpb.Value{"incarnation": structpb.NewNumberValue(float64(s.rebuilt))}}
	l.fragment(rule.Encode(&clusterv3.Cluster{Metadata: &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{issuerKey: mark}}}))
}
