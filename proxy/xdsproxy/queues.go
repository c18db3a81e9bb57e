package xdsproxy

import (
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/tuning"
	"isthmus.dev/isthmus/xds/xdsname"
)

// shortenQueues applies the limits of package tuning that the control plane cannot. Envoy closes all connections of a
// listener whose limit changes, so those that tunnel to other clusters must keep theirs under any control plane. An Envoy
// cluster's socket options replace the bootstrap's, so they must repeat its packet mark.
func shortenQueues(marked bool) steps {
	listener := func(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
		if !strings.HasPrefix(r.Name, xdsname.EgressPrefix) {
			return r, nil
		}
		return merged(r, &listenerv3.Listener{PerConnectionBufferLimitBytes: wrapperspb.UInt32(tuning.LinkBuffer)})
	}
	cluster := func(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
		if !strings.HasPrefix(r.Name, xdsname.GatewayPrefix) {
			return r, nil
		}
		bind := &corev3.BindConfig{}
		if marked {
			bind = bootstrap.MarkedBind()
		}
		bind.SocketOptions = append(bind.SocketOptions, tuning.LimitUnsent())
		return merged(r, &clusterv3.Cluster{PerConnectionBufferLimitBytes: wrapperspb.UInt32(tuning.LinkBuffer), UpstreamBindConfig: bind})
	}
	return steps{{Each: rewrite.Funcs{xds.ListenerType: rewrite.Try(listener), xds.ClusterType: rewrite.Try(cluster)}}}
}

// merged returns a resource with the fields of m. Where both set one, the resource's applies.
func merged(r xds.Resource, m proto.Message) (xds.Resource, error) {
	if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(r.Body.GetValue(), m); err != nil {
		return r, err
	}
	return xds.New(r.Name, m)
}
