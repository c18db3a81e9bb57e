package app

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/inject/webhook"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// serveWebhook puts sidecars into new pods, until ctx ends. Every replica does: pods start while another one takes over.
func serveWebhook(ctx context.Context, config Config, client *kube.Client, listening func()) error {
	log := levels.Of(config.Log, "webhook")
	shared := func(ctx context.Context) (*tls.Certificate, error) { return webhookCertificate(ctx, config, client) }
	certificate, err := shared(ctx)
	if err != nil {
		return err
	}
	var listen net.ListenConfig
	listener, err := listen.Listen(ctx, "tcp", config.Kubernetes.WebhookListen)
	if err != nil {
		return fmt.Errorf("listen for the API server: %w", err)
	}
	listening()
	renewal := &webhook.Renewal{Shared: shared, Trust: client.TrustWebhook, Log: log}
	renewal.Shown.Store(certificate)
	var renewing sync.WaitGroup
	defer renewing.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	renewing.Go(func() { renewal.Run(ctx) })
	return webhook.Serve(ctx, listener, webhook.Config{Certificate: renewal.Shown.Load, Sidecar: config.Kubernetes.Sidecar, Log: log, Alone: client.Alone, Level: client.Level})
}

// webhookCertificate is the one that all replicas show. Whoever is first makes it.
func webhookCertificate(ctx context.Context, config Config, client *kube.Client) (*tls.Certificate, error) {
	for {
		dir, err := store.OpenKept(filepath.Join(config.Dir, "webhook"), client.State(config.Dir))
		if err == nil {
			var c *tls.Certificate
			c, err = webhook.Certificate(dir, config.Kubernetes.Webhook+"."+mesh.SystemNamespace+".svc", time.Now())
			if err == nil {
				return c, nil
			}
		}
		if !errors.Is(err, kube.ErrOvertaken) {
			return nil, err
		}
		if !pause(ctx, 100*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}
