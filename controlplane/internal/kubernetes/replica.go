package kubernetes

import (
	"context"
	"net/netip"
	"path/filepath"

	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/levels"
)

// replica implements platform.Replica.
type replica struct {
	*Platform
	reviewer
	state  platform.State
	source *kube.Source
}

// Connect implements platform.Platform. A replica that serves only the webhooks waits until ctx ends.
func (p *Platform) Connect(ctx context.Context, state platform.State) (platform.Replica, error) {
	if p.config.WebhookOnly {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	source := p.client.NewSource(kube.SourceConfig{
		ClusterDomain: p.config.ClusterDomain, Logger: levels.Of(p.log, "registry"), Send: state.Send, Keeper: p.client.State(p.dir), Dir: filepath.Join(p.dir, "valid"),
	})
	return &replica{Platform: p, reviewer: newReviewer(p.client, state), state: state, source: source}, nil
}

// Lead implements platform.Elector. A replica that loses the Lease exits, and follows after its restart.
func (r *replica) Lead(ctx context.Context, lead func(context.Context) error) error {
	return r.client.Lead(ctx, r.config.Pod, r.log, func(ctx context.Context) error { return inSecrets(r.dir, lead(ctx)) })
}

func (r *replica) Serving() platform.Serving {
	return platform.Serving{
		ReviewToken: r.review, KubeletHealth: true, ExposeMetrics: r.probes.metrics.exposeReplica,
		Gateway: translate.Options{Federation: netip.AddrPortFrom(r.config.Address, federationPort).String(), GatewayPort: translate.GatewayPort},
	}
}

func (r *replica) Watch(ctx context.Context) error { return r.source.Run(ctx) }

func (r *replica) Close() error { return nil }
