package controlplane

import (
	"errors"
	"fmt"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/rootkey/vault"
)

// rootIssuer returns the issuer that certifies root CAs automatically, or nil.
func (c Config) rootIssuer(settings platform.Settings) crosscert.Issuer {
	if c.RootKey.Vault.PKI != "" {
		return vault.PKI{Client: vault.New(c.RootKey.Vault)}
	}
	return settings.RootIssuer
}

func (c Config) validateRootIssuer() error {
	if l := c.RootCertificateLifetime; l != 0 && l < time.Hour { // cert-manager's minimum
		return fmt.Errorf("--root-certificate-lifetime is %s, expected at least 1h", l)
	}
	if c.Kubernetes == nil || c.Kubernetes.CertManagerIssuer == "" {
		return nil
	}
	if c.RootKey.Vault.PKI != "" {
		return errors.New("--cert-manager-issuer and --vault-pki cannot be used together")
	}
	return kubernetes.ValidateIssuer(c.Kubernetes.CertManagerIssuer)
}
