package kubernetes

import (
	"context"
	"net/netip"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh/dataformat"
)

// replica implements platform.Replica and platform.Replicas.
type replica struct {
	*Platform
	reviewer
	state    platform.State
	source   *kube.Source
	observed *observed
}

// Connect implements platform.Platform. A replica that serves only the webhooks waits until ctx ends.
func (p *Platform) Connect(ctx context.Context, state platform.State) (platform.Replica, error) {
	if p.config.WebhookOnly {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	marker, err := p.client.StateFile(ctx, leadersDir+"/"+dataformat.Name)
	if err == nil {
		_, err = dataformat.Check(stateSecrets, marker)
	}
	if err != nil {
		return nil, err
	}
	p.connected.Store(&state)
	objects := &observed{}
	source := p.client.NewSource(kube.SourceConfig{
		IPStack:       p.config.stack(),
		ClusterDomain: p.config.ClusterDomain, Logger: loglevel.Of(p.log, "registry"), Send: state.Send, Observe: objects.observe,
		Stored: func(ctx context.Context, file string) ([]byte, error) {
			return p.client.StateFile(ctx, validDir+"/"+file)
		},
	})
	return &replica{Platform: p, reviewer: newReviewer(p.client, state), state: state, source: source, observed: objects}, nil
}

// Lead implements platform.Elector. A replica that loses the Lease exits, and follows after its restart.
func (r *replica) Lead(ctx context.Context, lead func(context.Context) error) error {
	return r.client.Lead(ctx, r.config.Pod, r.log, func(ctx context.Context) error { return inSecrets(r.dir, lead(ctx)) })
}

func (r *replica) Serving() platform.Serving {
	return platform.Serving{
		ReviewToken: r.review, NeedsToken: r.needsToken, KubeletHealth: true, ExposeMetrics: r.probes.metrics.exposeReplica, Replicas: r,
		Gateway: translate.Options{Federation: netip.AddrPortFrom(r.config.Address, federationPort).String(), GatewayPort: translate.GatewayPort},
	}
}

func (r *replica) Watch(ctx context.Context) error { return r.source.Run(ctx) }

func (r *replica) Close() error { return nil }

func (r *replica) Self() (string, netip.AddrPort) {
	return r.config.Pod, netip.AddrPortFrom(r.config.Address, platform.ReplicaPort)
}

func (r *replica) Announcement(ctx context.Context) ([]byte, error) {
	return r.client.StateFile(ctx, leadersDir+"/"+announcementFile)
}

func (r *replica) SetServing(serving bool) { r.probes.serving.Store(serving) }
