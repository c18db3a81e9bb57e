package xdsproxy

import (
	"context"
	"errors"
	"slices"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/stream"
)

// StreamAggregatedResources refuses state-of-the-world streams.
func (h *Proxy) StreamAggregatedResources(grpc.BidiStreamingServer[discoveryv3.DiscoveryRequest, discoveryv3.DiscoveryResponse]) error {
	return status.Error(codes.Unimplemented, "only incremental xDS is served (DeltaAggregatedResources)")
}

// greeted is an Envoy's stream, of which the agent reads what Envoy it is. One that does not fit is told nothing.
type greeted struct {
	stream.ServerStream
	envoy Envoy
	known bool
}

// Recv implements stream.ServerStream.
func (g *greeted) Recv() (*discoveryv3.DeltaDiscoveryRequest, error) {
	request, err := g.ServerStream.Recv()
	if v := request.GetNode().GetUserAgentBuildVersion(); v != nil && !g.known {
		g.known = true
		if unfit := g.envoy.CheckVersion(v); unfit != nil {
			return nil, status.Error(codes.FailedPrecondition, unfit.Error())
		}
	}
	return request, err
}

// DeltaAggregatedResources serves one Envoy.
func (h *Proxy) DeltaAggregatedResources(client stream.ServerStream) error {
	client = &greeted{ServerStream: client, envoy: h.cfg.Envoy}
	number := h.counters.envoyStreams.Add(1)
	defer h.report(envoyReport{stream: number, gone: true})
	process := h.cfg.Envoy.PID()
	var published publication
	refused, slots := map[string]string{}, h.slots.Stream()
	err := stream.Serve(client, stream.Source{
		Changed: h.changed.Watch(client.Context()),
		State: func() (xds.State, bool) {
			p := h.published.Load()
			if p == nil {
				return xds.State{}, false
			}
			published = *p
			return p.state, true
		},
		Asked: func(r xds.Request) {
			h.twins.Observe(r)
			slots.Asked(r)
		},
		Sent: func(r xds.Response) {
			h.counters.toEnvoy.Add(int64(len(r.Resources) + len(r.Removed)))
			slots.Sent(r)
		},
		Observe: func(types []xds.TypeStatus) {
			for _, t := range types {
				if t.Nack != "" && t.Nack != refused[t.TypeURL] {
					h.cfg.Log.Warn("envoy rejected configuration", "type", t.TypeURL, "resources", t.Refused, "err", t.Nack)
				}
				refused[t.TypeURL] = t.Nack
			}
			h.report(envoyReport{
				stream: number, sequence: published.sequence, types: slices.Clone(types), process: process, secretIDs: published.secretIDs,
			})
		},
	})
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
