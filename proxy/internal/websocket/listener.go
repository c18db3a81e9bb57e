package websocket

import (
	"bytes"
	"slices"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	ondemandv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/on_demand/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

const (
	loaderName = "isthmus.websocket"
	// loadTimeout outlasts the 15 s for which another cluster may warm. Envoy requests no cluster meanwhile.
	loadTimeout = 20 * time.Second
)

var (
	// loader runs for routes with loaderEnabled. With loaderActive, it also requests the route's cluster if Envoy lacks it.
	loader = &hcmv3.HttpFilter{
		Name: loaderName, Disabled: true, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: pack(&ondemandv3.OnDemand{})},
	}
	loaderEnabled = pack(&ondemandv3.PerRouteConfig{})
	loaderActive  = pack(&ondemandv3.PerRouteConfig{Odcds: &ondemandv3.OnDemandCds{
		Source: &corev3.ConfigSource{
			ConfigSourceSpecifier: &corev3.ConfigSource_Ads{Ads: &corev3.AggregatedConfigSource{}}, ResourceApiVersion: corev3.ApiVersion_V3,
		},
		Timeout: durationpb.New(loadTimeout),
	}})
	managerType = []byte(pack(&hcmv3.HttpConnectionManager{}).TypeUrl)
)

// withLoader adds the loader to a listener's connection managers. It does not depend on their routes, whose changes would
// otherwise close connections.
func withLoader(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	if r.Name == mesh.InboundListener || !bytes.Contains(r.Body.GetValue(), managerType) {
		return r, nil
	}
	l := &listenerv3.Listener{}
	if err := r.Body.UnmarshalTo(l); err != nil {
		return r, err
	}
	for _, chain := range append(slices.Clip(l.FilterChains), l.DefaultFilterChain) {
		for _, f := range chain.GetFilters() {
			if err := addLoader(f.GetTypedConfig()); err != nil {
				return r, err
			}
		}
	}
	return xds.New(r.Name, l)
}

// addLoader changes a network filter if it is a connection manager with RDS.
//
// The loader follows a gateway's authorization, because the filters up to there can select another route. It precedes the rate
// limit and the resolver of wildcard hosts, which skip a request whose cluster is missing.
func addLoader(filter *anypb.Any) error {
	m := &hcmv3.HttpConnectionManager{}
	if !filter.MessageIs(m) {
		return nil
	}
	if err := filter.UnmarshalTo(m); err != nil || m.GetRds() == nil {
		return err
	}
	at := 0
	for i, f := range m.HttpFilters {
		if f.GetTypedConfig().MessageIs(&rbacv3.RBAC{}) {
			at = i + 1
		}
	}
	m.HttpFilters = slices.Insert(m.HttpFilters, at, loader)
	return repack(filter, m)
}
