package xdsproxy

import (
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	earlyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/early_header_mutation/header_mutation/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/internal/rewrite"
	"isthmus.dev/isthmus/xds"
)

// defaultToHTTP sets x-forwarded-proto in requests that the client's proxy has passed as bytes, as it does for a headless Service.
// Envoy would derive https from mesh mTLS. The control plane cannot do this: its upgrade would close every inbound HTTP connection.
func defaultToHTTP(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	l := &listenerv3.Listener{}
	if r.Name != mesh.InboundListener || r.Body.UnmarshalTo(l) != nil {
		return r, nil
	}
	mutation, err := anypb.New(&earlyv3.HeaderMutation{Mutations: []*mutationv3.HeaderMutation{{
		Action: &mutationv3.HeaderMutation_Append{Append: &corev3.HeaderValueOption{
			Header: &corev3.HeaderValue{Key: "x-forwarded-proto", Value: "http"}, AppendAction: corev3.HeaderValueOption_ADD_IF_ABSENT,
		}},
	}}})
	if err != nil {
		return r, err
	}
	extension := &corev3.TypedExtensionConfig{Name: "envoy.http.early_header_mutation.header_mutation", TypedConfig: mutation}
	for _, chain := range l.FilterChains {
		for _, filter := range chain.Filters {
			if m := (&hcmv3.HttpConnectionManager{}); chain.TransportSocket != nil && filter.GetTypedConfig().UnmarshalTo(m) == nil {
				m.EarlyHeaderMutationExtensions = append(m.EarlyHeaderMutationExtensions, extension)
				_ = anypb.MarshalFrom(filter.GetTypedConfig(), m, proto.MarshalOptions{Deterministic: true}) // what was decoded can be encoded
			}
		}
	}
	return xds.New(r.Name, l)
}
