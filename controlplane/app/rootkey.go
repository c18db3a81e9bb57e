package app

import (
	"context"

	"isthmus.dev/isthmus/controlplane/internal/kubernetes/certmanager"
	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/controlplane/internal/signercmd"
	"isthmus.dev/isthmus/controlplane/internal/vault"
	"isthmus.dev/isthmus/internal/crosscert"
	"isthmus.dev/isthmus/internal/dataformat"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/rootkey"
)

// rootKeyID defaults to SHA-256 for cert-manager's own issuers, because its CA issuer computes that, whatever the request has.
func (c Config) rootKeyID() string {
	if c.RootKey.KeyID == "" && c.Kubernetes != nil && certmanager.BuiltIn(c.Kubernetes.CertManagerIssuer) {
		return crosscert.SHA256
	}
	return c.RootKey.KeyID
}

// rootKeys builds the configured stores of root CA keys. It contacts none of them.
func (c Config) rootKeys(ctx context.Context, settings platform.Settings) *rootkey.Keys {
	stores := map[string]rootkey.Store{}
	if len(c.RootKey.Vault.TransitKeys) > 0 {
		stores[rootkey.Vault] = vault.Transit{Client: vault.New(c.RootKey.Vault)}
	}
	if c.RootKey.Command != "" {
		stores[rootkey.Command] = signercmd.Program(c.RootKey.Command)
	}
	return rootkey.New(rootkey.Config{
		Stores: stores, Target: c.RootKey.Target(), KeyID: c.rootKeyID(),
		BeforeReference: func() error { return settings.RaiseFormat(ctx, dataformat.KeyReferences) },
	})
}

// renewVaultToken runs until ctx ends.
func (r *process) renewVaultToken(ctx context.Context) error {
	r.vault.RenewToken(ctx, levels.Of(r.Log, "federation"))
	<-ctx.Done()
	return nil
}
