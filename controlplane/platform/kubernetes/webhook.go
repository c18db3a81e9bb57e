package kubernetes

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/controlplane/inject/webhook"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/guards"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/guard"
	"isthmus.dev/isthmus/trust/store"
)

// listWait is how long the webhook waits for its cache before it serves without it.
const listWait = 10 * time.Second

// serveWebhook puts sidecars into new pods, until ctx ends. Every replica does: pods start while another one takes over.
func (p *Platform) serveWebhook(ctx context.Context) error {
	log := loglevel.Of(p.log, "webhook")
	for _, problem := range p.config.Sidecar.Tags.Problems() {
		log.Warn("a proxy pin has no effect", "err", problem)
	}
	certificate, err := p.webhookCertificate(ctx)
	if err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	namespaces := p.client.NewNamespaces()
	running.Go(func() { namespaces.Run(ctx) })
	running.Go(func() { p.guards.Run(ctx) })
	listing, cancel := context.WithTimeout(ctx, listWait)
	defer cancel()
	sidecar := p.config.Sidecar
	sidecar.IPStack, sidecar.OwnRelease = p.config.stack(), true
	if p.config.WebhookOnly { // the pod has its node's address, which can be of another family than those of pods
		sidecar.IPStack = ipstack.Of(cmp.Or(p.client.PrimaryAddress(listing), p.config.Address), p.config.DualStack)
	}
	if !namespaces.AwaitListed(listing) && ctx.Err() == nil {
		log.Warn("namespaces, LimitRanges and ResourceQuotas are not listed yet, so injection may ignore them; check the control plane's ClusterRole")
	}
	if !p.guards.AwaitListed(listing) && ctx.Err() == nil {
		log.Warn("EnvoyFilters, WasmPlugins and policies are not listed yet, so pods may be denied; check the control plane's ClusterRole")
	}
	var listen net.ListenConfig
	listener, err := listen.Listen(ctx, "tcp", p.config.WebhookListen)
	if err != nil {
		return fmt.Errorf("listen for the API server: %w", err)
	}
	p.probes.webhook.Store(true)
	renewal := &webhook.Renewal{Shared: p.webhookCertificate, Trust: p.client.TrustWebhook, Log: log}
	renewal.Shown.Store(certificate)
	p.renewal.Store(renewal)
	running.Go(func() { renewal.Run(ctx) })
	return webhook.Serve(ctx, listener, webhook.Config{
		Others:      p.teamRoutes(renewal),
		Certificate: renewal.Shown.Load, Sidecar: sidecar, ClusterDomain: p.config.ClusterDomain, Log: log, Level: namespaces.Level,
		TrustsIstio: func() bool { return p.guards.Settings().Istio != nil },
		Guard: func(ctx context.Context, r inject.Request) error {
			return p.guards.Admit(ctx, guard.Pod{
				Namespace: r.Namespace.Name, NamespaceLabels: r.Namespace.Labels, Labels: r.Pod.Labels, Gateway: inject.WantsGateway(r.Pod),
			})
		},
		Advise: func(name mesh.ObjectName, value any) []mesh.Finding {
			if state := p.connected.Load(); state != nil {
				return analyze.PlannedExports((*state).Snapshot(), name, value)
			}
			return nil
		},
		Namespace: func(ctx context.Context, name string) inject.Namespace {
			meta := namespaces.Metadata(ctx, name)
			return inject.Namespace{Name: name, Labels: meta.Labels, Annotations: meta.Annotations, LimitRanges: namespaces.LimitRanges(name), Quotas: namespaces.Quotas(name)}
		},
	})
}

func (p *Platform) newGuards() *guards.Cache {
	return guards.New(guards.Config{
		Client: p.client.Dynamic(),
		Settings: func() *rule.Mesh {
			if state := p.connected.Load(); state != nil {
				if s := (*state).Snapshot(); s != nil && s.Ready {
					return s.Mesh
				}
			}
			return nil
		},
	})
}

// webhookCertificate is the one that all replicas show. Whoever is first makes it.
func (p *Platform) webhookCertificate(ctx context.Context) (*tls.Certificate, error) {
	for {
		dir, err := store.OpenKept(filepath.Join(p.dir, "webhook"), p.client.State(p.dir))
		if err == nil {
			var c *tls.Certificate
			c, err = webhook.Certificate(dir, p.config.Webhook+"."+mesh.SystemNamespace+".svc", time.Now())
			if err == nil {
				return c, nil
			}
		}
		if !errors.Is(err, kube.ErrOvertaken) {
			return nil, err
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}
