//go:build integration

package suspect

import (
	"slices"
	"strings"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/proxy/proxytest"
	"isthmus.dev/isthmus/proxy/rewrite/websocket"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/xds"
)

// twinPrefix names the clusters for WebSockets, which exist only when Envoy has requested them.
const twinPrefix = "websocket|"

func makesTwins(t *testing.T, s *sidecar) {
	request := xds.Request{TypeURL: xds.ClusterType}
	for _, host := range []string{reviewsHost, ratingsHost} {
		request.Subscribe = append(request.Subscribe, twinsInRoutes(t, s.served, host)...)
	}
	var twins websocket.Twins
	twins.Observe(request)
	state := rewritten(&twins, s.sent)
	if missing := dangling(state, translate.OwnCertificate, translate.SystemSecret); len(missing) > 0 {
		t.Errorf("the twins refer to resources that Envoy lacks: %q", missing)
	}
	server := proxytest.Must(s.east.Connect(t.Context(), meshtest.ProxyConfig{Namespace: "shop", Instance: "reviews-1"}))(t)
	var selected []string // what a server of HTTP prefers
	server.Wait("an inbound port", func(state xds.State) bool {
		for _, context := range everywhere[*tlsv3.DownstreamTlsContext](state, xds.ListenerType) {
			selected = append(selected, context.CommonTlsContext.AlpnProtocols...)
		}
		return len(selected) > 0
	})
	clients := of(state, xds.ClusterType, twinPrefix)
	if len(clients) <= len(request.Subscribe) {
		t.Errorf("%d twins for %q, want more: one of those has parts", len(clients), request.Subscribe)
	}
	dedicated := 0
	for _, twin := range clients {
		want := []string{"isthmus", "h2"}
		if strings.Contains(twin.Name, ratingsHost) && strings.HasSuffix(twin.Name, "west") { // that exporter sets DO_NOT_UPGRADE
			// A gateway goes by the first protocol, and a server of an earlier release needs the last.
			want = []string{"isthmus-http", selected[0], "h2"}
			dedicated++
		}
		for _, client := range within[*tlsv3.UpstreamTlsContext](twin) {
			if got := client.CommonTlsContext.AlpnProtocols; !slices.Equal(got, want) {
				t.Errorf("%s offers %q, want %q", twin.Name, got, want)
			}
		}
	}
	if dedicated == 0 {
		t.Error("no twin follows the exported DestinationRule")
	}
}

// twinsInRoutes returns the twins that a host's routes name, and checks that its listeners can load them.
func twinsInRoutes(t *testing.T, state xds.State, host string) (names []string) {
	for _, m := range everywhere[*hcmv3.HttpConnectionManager](state, xds.ListenerType) {
		if !strings.Contains(m.GetRds().GetRouteConfigName(), host) {
			continue
		}
		routes, _ := state.Get(xds.RouteType, m.GetRds().RouteConfigName)
		for _, route := range within[*routev3.Route](routes) {
			if _, loads := route.TypedPerFilterConfig[m.HttpFilters[0].Name]; !loads {
				continue
			}
			names = append(names, route.GetRoute().GetCluster())
			for _, share := range route.GetRoute().GetWeightedClusters().GetClusters() {
				names = append(names, share.Name)
			}
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, twinPrefix) })
	if len(names) == 0 {
		t.Errorf("no route of %s leads to a twin", host)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}
