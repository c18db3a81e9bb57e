package kubernetes

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/mesh"
)

// proxyPort is where every replica serves proxies.
const proxyPort = 15012

// selectorEvery is how often the leader checks the Service's selector, which a tool removes when it replaces the Service.
const selectorEvery = 10 * time.Second

// serviceAPI is the part of the API server through which proxies and the CLI find the control plane.
type serviceAPI interface {
	SelectReplicas(ctx context.Context, service, pod string) (bool, error)
	RecordLeader(ctx context.Context, service, pod string, address netip.Addr, ports []kube.Port) error
	Serve(ctx context.Context, service, pod string, address netip.Addr, ports []kube.Port) error
	ForgetMachineLeader(ctx context.Context) error
}

// publisher makes the control plane's Service lead to all replicas, and tells the CLI who leads.
type publisher struct {
	api     serviceAPI
	config  Config
	state   platform.State
	monitor *reconcile.Monitor
	log     *slog.Logger

	// Owned by publish: whether it has written the leader's EndpointSlice, and whether the selector covered this pod then.
	written, selected bool
}

// run begins when the state is loaded, and continues until ctx ends.
func (p *publisher) run(ctx context.Context) error {
	for range p.state.Watch(ctx) {
		if p.state.Snapshot().Ready {
			break
		}
	}
	queue := reconcile.New(reconcile.Config{
		Name: "service", Sync: func(ctx context.Context, _ reconcile.Key) error { return p.publish(ctx) },
		Resync: func() time.Duration { return selectorEvery }, Monitor: p.monitor, Log: p.log,
	})
	queue.Add(reconcile.Key{Kind: "Service", Namespace: mesh.SystemNamespace, Name: p.config.Service})
	queue.Run(ctx, nil)
	return nil
}

// publish keeps the leader's EndpointSlice in the Service only while the Service's selector does not cover this pod.
func (p *publisher) publish(ctx context.Context) error {
	c := p.config
	selected, unknown := p.api.SelectReplicas(ctx, c.Service, c.Pod)
	if p.written && (unknown != nil || p.selected == selected) {
		return unknown
	}
	write := p.api.Serve
	if selected {
		write = p.api.RecordLeader
	}
	err := write(ctx, c.Service, c.Pod, c.Address, []kube.Port{{Name: "grpc-proxies", Number: proxyPort}})
	if err == nil && selected {
		err = p.api.ForgetMachineLeader(ctx)
	}
	if err == nil {
		p.written, p.selected = true, selected
	}
	return errors.Join(unknown, err)
}
