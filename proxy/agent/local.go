package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/internal/hint/wire"
	"isthmus.dev/isthmus/internal/unixsocket"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/stream"
)

// listen makes a Unix socket of mode 0600 at path. What a killed agent left there is replaced; one that still answers is
// another agent's.
func listen(path string) (net.Listener, error) {
	if conn, err := net.Dial("unix", path); err == nil {
		conn.Close()
		return nil, portHint(fmt.Errorf("socket %s is in use by another process", path))
	}
	if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
		return nil, fmt.Errorf("replace socket: %w", err)
	}
	l, err := unixsocket.Listen(path)
	if err != nil {
		return nil, fmt.Errorf("create socket: %w", err)
	}
	return l, nil
}

func (a *Agent) listenADS() (net.Listener, error) {
	if a.cfg.listening != nil {
		return a.cfg.listening(a.sockets.ads)
	}
	return listen(a.sockets.ads)
}

// serveADS serves Envoy until ctx ends.
func (a *Agent) serveADS(ctx context.Context, l net.Listener) error {
	server := grpc.NewServer(append(wire.ServerOptions(a.cfg.Log), stream.ServerOptions()...)...)
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(server, &local{hub: a.hub})
	accesslogv3.RegisterAccessLogServiceServer(server, &accessLogs{connections: newReports(a), calls: a.entries})
	collectorpb.RegisterMetricsServiceServer(server, a.collector)
	a.signals.Register(server)
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	select {
	case <-ctx.Done():
		server.Stop()
		<-failed
		return ctx.Err()
	case err := <-failed:
		return fmt.Errorf("serve envoy: %w", err)
	}
}

// local is the ADS server that Envoy reads from.
type local struct{ hub *hub }

// StreamAggregatedResources refuses state-of-the-world streams.
func (s *local) StreamAggregatedResources(grpc.BidiStreamingServer[discoveryv3.DiscoveryRequest, discoveryv3.DiscoveryResponse]) error {
	return status.Error(codes.Unimplemented, "only incremental xDS is served (DeltaAggregatedResources)")
}

// greeted is an Envoy's stream, of which the agent reads what Envoy it is. One that does not fit is told nothing.
type greeted struct {
	stream.ServerStream
	envoy *envoy
	known bool
}

// Recv implements stream.ServerStream.
func (g *greeted) Recv() (*discoveryv3.DeltaDiscoveryRequest, error) {
	request, err := g.ServerStream.Recv()
	if v := request.GetNode().GetUserAgentBuildVersion(); v != nil && !g.known {
		g.known = true
		g.envoy.met(v)
		if unfit := fits(g.envoy.agent.cfg.Envoy, versionOf(v)); unfit != nil {
			return nil, status.Error(codes.FailedPrecondition, unfit.Error())
		}
	}
	return request, err
}

// DeltaAggregatedResources serves one Envoy.
func (s *local) DeltaAggregatedResources(client stream.ServerStream) error {
	h := s.hub
	client = &greeted{ServerStream: client, envoy: h.agent.envoy}
	number := h.counters.envoyStreams.Add(1)
	defer h.report(envoyReport{stream: number, gone: true})
	process := h.agent.envoy.pid.Load()
	var published publication
	refused := map[string]string{}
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
		Sent: func(r xds.Response) { h.counters.toEnvoy.Add(int64(len(r.Resources) + len(r.Removed))) },
		Observe: func(types []xds.TypeStatus) {
			for _, t := range types {
				if t.Nack != "" && t.Nack != refused[t.TypeURL] {
					h.agent.cfg.Log.Warn("envoy rejected configuration", "type", t.TypeURL, "resources", t.Refused, "err", t.Nack)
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
