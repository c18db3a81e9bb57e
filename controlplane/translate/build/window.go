package build

import (
	"fmt"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/tuning"
)

// narrowWindows lowers the HTTP/2 stream windows of the Envoy clusters that a gateway gets. A stalled download holds its whole
// window there, and a gateway's clients are unauthenticated.
func (c *change) narrowWindows() {
	for i, r := range c.puts[xds.ClusterType] {
		narrow, err := withNarrowWindow(r)
		if err != nil {
			panic(fmt.Sprintf("build: narrow the window of %s: %v", r.Name, err)) // the translator has just encoded it
		}
		c.puts[xds.ClusterType][i] = narrow
	}
}

func withNarrowWindow(r resource) (resource, error) {
	cluster, options := &clusterv3.Cluster{}, &httpv3.HttpProtocolOptions{}
	if err := r.Body.UnmarshalTo(cluster); err != nil {
		return r, err
	}
	packed := cluster.TypedExtensionProtocolOptions[resilience.HTTPOptions]
	if err := proto.Unmarshal(packed.GetValue(), options); err != nil {
		return r, err
	}
	if !tuning.Narrow(tuning.HTTP2(options), tuning.MeshWindow) {
		return r, nil
	}
	if err := anypb.MarshalFrom(packed, options, proto.MarshalOptions{Deterministic: true}); err != nil {
		return r, err
	}
	return xds.New(r.Name, cluster)
}
