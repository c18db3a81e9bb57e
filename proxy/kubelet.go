package proxy

import (
	"context"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/health"
)

// startKubelet serves the kubelet's probes in group, if the proxy runs in a pod. The server starts before the proxy has an
// identity, because a gateway is ready while its cluster has not joined a federation.
func (a *Agent) startKubelet(ctx context.Context, group *errgroup.Group) error {
	if a.cfg.Kubelet == "" {
		return nil
	}
	server := a.kubelet
	listener, err := server.Listen()
	if err != nil {
		return err
	}
	if a.cfg.Kind == mesh.Edge {
		// All edge proxies have the same listeners, so one that Envoy rejects would otherwise withdraw them all.
		server.Ready = server.Serving
	}
	if a.cfg.Kind != mesh.Sidecar {
		gate := &health.IdleGate{Serving: server.Ready, Log: a.cfg.Log, Joined: func(ctx context.Context) (bool, error) {
			return workloadrpc.AskJoined(ctx, a.sockets.workload.Dial)
		}}
		server.Ready = gate.Ready
		group.Go(func() error { gate.Run(ctx); return nil })
	}
	group.Go(func() error {
		defer listener.Close()
		return server.Serve(ctx, listener)
	})
	return nil
}
