package webhook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"sync/atomic"
	"time"
)

// trustedEvery is how often it is looked whether the API server still trusts the webhook: somebody may make its configuration anew.
const trustedEvery = 30 * time.Second

// Renewal keeps the certificate of one replica trusted and young.
type Renewal struct {
	// Shown is the present one. It is set before Run.
	Shown atomic.Pointer[tls.Certificate]
	// Shared is [Certificate], of the folder that all replicas have.
	Shared func(context.Context) (*tls.Certificate, error)
	// Trust has the API server trust one, beside those before.
	Trust func(context.Context, *x509.Certificate) error
	Log   *slog.Logger
}

// Run renews until ctx ends. A new certificate is shown when it has been trusted for trustedEvery: API servers learn of that one by one.
func (r *Renewal) Run(ctx context.Context) {
	trusted, said := r.Shown.Load(), ""
	for {
		next, wait, err := trusted, trustedEvery, error(nil)
		if due(next, time.Now()) {
			next, err = r.Shared(ctx)
		}
		if err == nil {
			err = r.Trust(ctx, next.Leaf)
		}
		if err == nil {
			trusted, said = next, ""
		} else if wait = time.Second; err.Error() != said && ctx.Err() == nil {
			said = err.Error()
			r.Log.Warn("cannot update the webhook CA bundle; pods in injected namespaces may fail to start", "err", err)
		}
		select {
		case <-time.After(wait):
			r.Shown.Store(trusted)
		case <-ctx.Done():
			return
		}
	}
}
