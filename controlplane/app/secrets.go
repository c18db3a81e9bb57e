package app

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/internal/pmap"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
	"isthmus.dev/isthmus/trust/store"
)

// secrets are the certificates that gateways show: on disk, and from there in the state. It implements admin.Secrets.
type secrets struct {
	*controlPlane
	mu    sync.Mutex // held over disk and state, so that both have the same one last
	store *credential.Store
}

var _ admin.Secrets = (*secrets)(nil)

func (cp *controlPlane) openSecrets() (*secrets, error) {
	dir, err := store.OpenKept(filepath.Join(cp.config.Dir, "credentials"), cp.registry.keeper)
	if err != nil {
		return nil, err
	}
	return &secrets{controlPlane: cp, store: credential.Open(dir)}, nil
}

// load tells the state of those on disk. It comes before the registry's first state: a gateway that were told of its servers
// without their certificates would close them.
func (c *secrets) load(ctx context.Context) error {
	all, err := c.store.Load()
	if err != nil {
		c.log.Error("cannot read gateway TLS secrets, so the hosts that use them are not served", "err", err)
	}
	updates := make([]mesh.Update, 0, len(all))
	for _, one := range all {
		updates = append(updates, mesh.SetCredential{Name: one.Name, Credential: one})
	}
	return c.world.Send(ctx, updates...)
}

// Keep implements admin.Secrets.
func (c *secrets) Keep(ctx context.Context, name mesh.CredentialName, files credential.Files) (*mesh.Credential, bool, error) {
	one, err := credential.Check(name, files, time.Now())
	if err != nil {
		return nil, false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	replaced := c.world.Snapshot().Credentials.At(name) != nil
	if err := c.store.Put(one); err != nil {
		return nil, false, fmt.Errorf("store secret %s: %w", name, err)
	}
	return one, replaced, c.world.Send(ctx, mesh.SetCredential{Name: name, Credential: one})
}

// Forget implements admin.Secrets.
func (c *secrets) Forget(ctx context.Context, name mesh.CredentialName) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	known, err := c.store.Delete(name)
	if err != nil || !known {
		return known, err
	}
	return true, c.world.Send(ctx, mesh.SetCredential{Name: name})
}

// endsSoon is how long before its end a certificate is spoken of.
const endsSoon = 7 * 24 * time.Hour

// checkSecrets names the certificates that gateways will soon be refused for, or are.
func checkSecrets(all pmap.Map[mesh.CredentialName, mesh.Credential], now time.Time) *adminpb.Check {
	check := &adminpb.Check{Id: "secrets", Status: "ok", Message: fmt.Sprintf("%d gateway certificates, none expires within a week", all.Len())}
	var soon []string
	for name, c := range all.All() {
		if c.NotAfter.Sub(now) < endsSoon {
			soon = append(soon, fmt.Sprintf("%s (%s)", name, c.NotAfter.UTC().Format(time.RFC3339)))
		}
	}
	if len(soon) > 0 {
		slices.Sort(soon)
		check.Status, check.Message = "warn", "gateway certificates have expired or expire within a week: "+strings.Join(soon, ", ")
		check.Hint = "replace them under the same names: isthmus secret create tls NAME --cert FILE --key FILE"
	}
	return check
}
