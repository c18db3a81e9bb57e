package controlplane

import (
	"context"
	"fmt"
	"net"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/standalone"
	"isthmus.dev/isthmus/controlplane/replica/forward"
	"isthmus.dev/isthmus/controlplane/telemetry/observerport"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/internal/netlisten"
)

// newForwarder opens the sockets and ports whose servers run only on the leader.
func (r *process) newForwarder(ctx context.Context) (*forward.Forwarder, error) {
	listeners := map[forward.Service]net.Listener{}
	for _, service := range forward.Services() {
		listener, err := r.listen(ctx, service)
		if err != nil {
			for _, l := range listeners {
				l.Close()
			}
			return nil, err
		}
		if listener != nil {
			listeners[service] = listener
		}
	}
	observeHost, _, _ := net.SplitHostPort(r.ObserveListen) // validated, or empty
	return forward.New(forward.Config{
		Name: r.ReplicaListen.String(), Listeners: listeners, Dial: r.follower.Dial, Log: loglevel.Of(r.Log, "admin"),
		Hosts: func() []string { return observerport.Hosts(observeHost) },
		Origin: platform.Origin{
			WorkloadSocket: r.socket(workloadSocket), MetricsSocket: r.socket(standalone.MetricsSocket),
			AdminAddress: platform.ClientAddress(r.AdminListen), ObserveAddress: platform.ClientAddress(r.ObserveListen),
		},
	}), nil
}

// listen returns nil for a service that this replica does not offer.
func (c Config) listen(ctx context.Context, service forward.Service) (net.Listener, error) {
	port := func(flag, address string) (net.Listener, error) {
		if address == "" {
			return nil, nil
		}
		listener, err := transport.ListenTCP(ctx, address)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", flag, err)
		}
		return listener, nil
	}
	switch service {
	case forward.Admin:
		return netlisten.Private(c.socket(adminSocket))
	case forward.Metrics:
		return netlisten.Private(c.socket(standalone.MetricsSocket))
	case forward.Gateway:
		return c.listenGateway(ctx)
	case forward.AdminPort:
		return port("--admin-listen", c.AdminListen)
	}
	return port("--observe-listen", c.ObserveListen)
}

// forwarded returns the listener for a service's clients at all replicas, or nil if the leader's server opens its own.
func (r *process) forwarded(service forward.Service) net.Listener {
	if r.forwarder == nil {
		return nil
	}
	return r.forwarder.Listener(service)
}

// listenMetrics returns the function that opens the listener of the Prometheus API.
func (r *process) listenMetrics(cluster platform.Cluster) func(context.Context) (net.Listener, error) {
	if r.forwarder == nil {
		return cluster.ListenMetrics
	}
	return func(context.Context) (net.Listener, error) { return r.forwarded(forward.Metrics), nil }
}

// adminAPI returns the part that serves the admin socket, and accepts what the other replicas forward.
func (r *process) adminAPI(api *admin.Server, listening func()) platform.Part {
	if r.forwarder == nil {
		return platform.LeaderOnly(api.Run)
	}
	tunnels := r.leader.Load().Listener(forward.Protocol) // before the followers can find this leader
	return platform.LeaderOnly(func(ctx context.Context) error {
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error { r.forwarder.Receive(ctx, tunnels); return nil })
		group.Go(func() error { return api.Serve(ctx, r.forwarded(forward.Admin)) })
		listening()
		return group.Wait()
	})
}
