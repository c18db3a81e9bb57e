package simsidecar

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/stream"
)

// features are those of a sidecar on Kubernetes.
const features = feature.ByHost | feature.Headless | feature.Reserve

// followXDS keeps an xDS stream open until ctx ends. Each stream starts with the versions that the sidecar has.
func (s *Sidecar) followXDS(ctx context.Context) {
	client := xds.NewClient(xds.State{})
	for _, t := range append(xds.Types[:len(xds.Types):len(xds.Types)], xds.OnDemandType) {
		client.Subscribe(t, xds.Wildcard)
	}
	for wait := (backoff.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}); ctx.Err() == nil; wait.Wait(ctx) {
		_ = s.streamXDS(ctx, client, &wait) // Status shows that there is no stream
		s.record(func(t *Status) { t.Replica = "" })
	}
}

func (s *Sidecar) streamXDS(ctx context.Context, client *xds.Client, wait *backoff.Backoff) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-s.renewed:
			cancel()
		case <-ctx.Done():
		}
	}()
	conn, err := s.uplink.Acquire()
	if err != nil {
		return err
	}
	defer conn.Release()
	defer conn.Retire()
	ads, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn.Client).DeltaAggregatedResources(ctx)
	if err != nil {
		return err
	}
	s.record(func(t *Status) { t.Replica, t.Streams = replicaOf(ads.Context()), t.Streams+1 })
	for _, m := range s.firstRequests(client) {
		_ = ads.Send(m) // Recv reports a broken stream
	}
	if headers, _ := ads.Header(); headers != nil { // likewise
		conn.Confirm()
		wait.Reset()
	}
	for {
		m, err := ads.Recv()
		if err != nil {
			return err
		}
		if err := s.receive(client, m); err != nil {
			return err
		}
		ack, _ := client.Ack(m.GetTypeUrl())
		_ = ads.Send(stream.RequestMessage(ack))
	}
}

// firstRequests puts the request for hosts, which is the last type, before the others.
func (s *Sidecar) firstRequests(client *xds.Client) (messages []*discoveryv3.DeltaDiscoveryRequest) {
	requests := client.Connect()
	hosts := requests[len(requests)-1]
	for _, h := range s.config.Hosts {
		hosts.Subscribe = append(hosts.Subscribe, string(h))
	}
	for _, r := range slices.Insert(requests[:len(requests)-1], 0, hosts) {
		messages = append(messages, stream.RequestMessage(r))
	}
	messages[0].Node = &corev3.Node{UserAgentName: "simsidecar", ClientFeatures: features.Names()}
	return messages
}

// receive applies a response, and retains only the names and versions of its resources.
func (s *Sidecar) receive(client *xds.Client, m *discoveryv3.DeltaDiscoveryResponse) error {
	size, response, watched := proto.Size(m), stream.Response(m), false
	for _, r := range response.Resources {
		if s.config.Observe != nil {
			s.config.Observe(response.TypeURL, r.Name, r.Body.Value)
		}
		r.Body.Value = nil
		watched = watched || response.TypeURL == xds.EndpointType && r.Name == fmt.Sprintf("outbound|%d||%s", Port, s.config.Watched)
	}
	if err := client.Receive(response); err != nil {
		return err
	}
	s.record(func(t *Status) {
		if t.Bytes += size; watched {
			t.Updated = time.Now()
		}
		if watched && len(response.Resources) == 1 {
			t.WatchedBytes += size
		}
		if t.Configured.IsZero() && response.TypeURL == xds.RouteType && hasRoutes(client.State(), s.config.Hosts) {
			t.Configured = time.Now()
		}
	})
	return nil
}

// replicaOf returns the remote address of a stream's context.
func replicaOf(ctx context.Context) string {
	p, _ := peer.FromContext(ctx)
	return p.Addr.String()
}

// hasRoutes reports whether state has the routes of all hosts.
func hasRoutes(state xds.State, hosts []mesh.Host) bool {
	return !slices.ContainsFunc(hosts, func(h mesh.Host) bool {
		_, ok := state.Get(xds.RouteType, fmt.Sprintf("%s:%d", h, Port))
		return !ok
	})
}
