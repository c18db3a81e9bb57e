package controlplane

import (
	"context"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/rootkey"
	"isthmus.dev/isthmus/trust/rootkey/vault"
)

// rootKeyID defaults to SHA-256 for cert-manager's own issuers, because its CA issuer computes that, whatever the request has.
func (c Config) rootKeyID() string {
	if c.RootKey.KeyID == "" && c.Kubernetes != nil && kubernetes.BuiltInIssuer(c.Kubernetes.CertManagerIssuer) {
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
		stores[rootkey.Command] = rootkey.Program(c.RootKey.Command)
	}
	return rootkey.New(rootkey.Config{
		Stores: stores, Target: c.RootKey.Target(), KeyID: c.rootKeyID(),
		BeforeReference: func() error { return settings.RaiseFormat(ctx, dataformat.KeyReferences) },
	})
}

// renewVaultToken runs until ctx ends.
func (r *process) renewVaultToken(ctx context.Context) error {
	r.vault.RenewToken(ctx, loglevel.Of(r.Log, "federation"))
	<-ctx.Done()
	return nil
}
