package checks

import (
	"crypto/x509"
	"encoding/pem"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/observer"
)

// LimitsOfSnapshot returns the readings of TLS Secrets and of slots.
func LimitsOfSnapshot(s *world.Snapshot) []limits.Reading {
	readings := []limits.Reading{limits.StoredSecrets.Count("", s.Credentials.Len())}
	for name, c := range s.Certificates().All() {
		readings = append(readings, limits.GatewayCertificate.Until(name.String(), time.Time{}, c.NotAfter))
	}
	seen := map[mesh.CredentialName]bool{}
	add := func(c *mesh.Credential) {
		if c != nil && !seen[c.Name] {
			seen[c.Name] = true
			readings = append(readings, ofVerification(c)...)
		}
	}
	for _, c := range s.Credentials.All() {
		add(c)
	}
	for _, states := range s.Secrets.All() {
		for _, state := range states.All() {
			add(state.Credential)
		}
	}
	for name, backends := range s.Backends.All() {
		shared := 0
		for _, slot := range backends.Slots {
			if len(slot.Pods) > 1 {
				shared += len(slot.Pods)
			}
		}
		if service := s.Services.At(name); service != nil && shared > 0 {
			readings = append(readings, limits.SharedSlots.Count(name.String(), shared*len(service.Ports)))
		}
	}
	return readings
}

// ofVerification returns the readings of what a Secret verifies peers with. Envoy rejects every peer of a CA whose CRL has expired.
func ofVerification(c *mesh.Credential) (readings []limits.Reading) {
	if cas := ca.CertificatesIn(c.CA); len(cas) > 0 {
		readings = append(readings, limits.GatewayCA.Bundle(c.Name.String(), cas...))
	}
	for block, rest := pem.Decode(c.CRL); block != nil; block, rest = pem.Decode(rest) {
		if crl, err := x509.ParseRevocationList(block.Bytes); err == nil && !crl.NextUpdate.IsZero() {
			readings = append(readings, limits.GatewayCRL.Until(c.Name.String(), crl.ThisUpdate, crl.NextUpdate))
		}
	}
	return readings
}

// LimitsOfCredentials returns the readings of one kind of credentials, and of their CA. A credential does not count if a later
// one has its name, or if it was issued for less than the margin and so is meant to expire.
func LimitsOfCredentials(kind string, ca *x509.Certificate, credentials []observer.Credential) []limits.Reading {
	readings := []limits.Reading{limits.CredentialCA.Chain(kind, ca), limits.Credentials.Count(kind, len(credentials))}
	latest := map[string]observer.Credential{}
	for _, c := range credentials {
		if c.Ends.After(latest[c.Name].Ends) {
			latest[c.Name] = c
		}
	}
	for name, c := range latest {
		if c.Ends.Sub(c.Created) > limits.Credential.Margin {
			readings = append(readings, limits.Credential.Until(kind+" "+name, c.Created, c.Ends))
		}
	}
	return readings
}
