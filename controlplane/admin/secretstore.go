package admin

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
	"isthmus.dev/isthmus/trust/store"
)

// Secrets are the certificates that gateways show: on disk, and from there in the state. It implements admin.Secrets.
type Secrets struct {
	state platform.State
	log   *slog.Logger
	mu    sync.Mutex // held over disk and state, so that both have the same one last
	store *credential.Store
}

// OpenSecrets opens the store below the data directory.
func OpenSecrets(data string, keeper store.Keeper, state platform.State, log *slog.Logger) (*Secrets, error) {
	dir, err := store.OpenKept(filepath.Join(data, "credentials"), keeper)
	if err != nil {
		return nil, err
	}
	return &Secrets{state: state, log: log, store: credential.Open(dir)}, nil
}

// Load tells the state of those on disk.
func (c *Secrets) Load(ctx context.Context) error {
	all, err := c.store.Load()
	if err != nil {
		c.log.Error("cannot read gateway TLS secrets, so the hosts that use them are not served", "err", err)
	}
	var updates []mesh.Update
	for name := range c.state.Snapshot().Credentials.Keys() { // the previous leader's
		updates = append(updates, mesh.SetCredential{Name: name})
	}
	for _, one := range all {
		updates = append(updates, mesh.SetCredential{Name: one.Name, Credential: one})
	}
	return c.state.Send(ctx, updates...)
}

// Keep implements admin.Secrets.
func (c *Secrets) Keep(ctx context.Context, name mesh.CredentialName, files credential.Files) (*mesh.Credential, bool, error) {
	one, err := credential.Check(name, files, time.Now())
	if err != nil {
		return nil, false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	replaced := c.state.Snapshot().Credentials.At(name) != nil
	if err := c.store.Put(one); err != nil {
		return nil, false, fmt.Errorf("store secret %s: %w", name, err)
	}
	return one, replaced, c.state.Send(ctx, mesh.SetCredential{Name: name, Credential: one})
}

// Forget implements admin.Secrets.
func (c *Secrets) Forget(ctx context.Context, name mesh.CredentialName) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	known, err := c.store.Delete(name)
	if err != nil || !known {
		return known, err
	}
	return true, c.state.Send(ctx, mesh.SetCredential{Name: name})
}
