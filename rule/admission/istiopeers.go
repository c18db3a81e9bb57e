package admission

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// This file decides which workloads have Istio's sidecar, and how far this cluster trusts Istio's CA.

// IstioKey names the transport socket and the RBAC policy for Istio's sidecars, and is part of the names of their inbound filter chains.
const IstioKey = "istio"

// IsIstio reports whether a workload has Istio's sidecar, by the label that Istio's own clients use.
func IsIstio(w *mesh.Workload) bool {
	return w.Bare && w.Labels[istiotrust.Label] == istiotrust.Mutual && w.ServiceAccount != ""
}

// IstioBridged reports whether a slot of another cluster has pods with Istio's sidecar, behind Istio's east-west gateway.
func IstioBridged(s mesh.Slot) bool {
	return s.Edge && s.Labels[istiotrust.SlotLabel] == istiotrust.Mutual
}

// IstioPlaintext reports whether the exporter's edge proxy terminates mTLS for a slot.
func IstioPlaintext(s mesh.Slot) bool { return s.Edge && !IstioBridged(s) }

// BridgeSuffix follows a cluster's name in the resources for Istio's gateway there. No cluster's name has an underscore.
const BridgeSuffix = "_" + IstioKey

// IstioAccounts returns the service accounts of the instances that have Istio's sidecar, as NAMESPACE/NAME, sorted. b may be nil.
func IstioAccounts(b *mesh.Backends) (accounts []string) {
	if b == nil || !b.Bare {
		return nil
	}
	for _, w := range b.Instances {
		if IsIstio(w) {
			accounts = append(accounts, w.Name.Namespace+"/"+w.ServiceAccount)
		}
	}
	slices.Sort(accounts)
	return slices.Compact(accounts)
}

// IstioAnchors returns, in PEM, a trust anchor for each of Istio's roots that permits only Istio's trust domain.
// It fails if that domain has another owner, whose workloads Istio's CA could then impersonate.
//
// The result depends only on the arguments, so replicas and restarts give proxies the same secret.
func IstioAnchors(s *istiotrust.Setting, t *mesh.Trust) ([]byte, error) {
	if istiotrust.Covers(string(t.Federation), s.Domain) {
		return nil, fmt.Errorf("trust domain %s belongs to federation %s", s.Domain, t.Federation)
	}
	if i := slices.IndexFunc(t.Links, func(l mesh.Link) bool { return string(l.TrustDomain) == s.Domain }); i >= 0 {
		return nil, fmt.Errorf("trust domain %s belongs to the link %s", s.Domain, t.Links[i].Name)
	}
	// Nothing verifies the signature of an anchor or trusts its issuer, so this key protects nothing.
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	issuer := &x509.Certificate{Subject: pkix.Name{CommonName: "Anchor for Istio"}}
	var anchors []byte
	for i, root := range s.Certificates() {
		template := &x509.Certificate{
			SerialNumber: big.NewInt(int64(i + 1)), RawSubject: root.RawSubject, SubjectKeyId: root.SubjectKeyId,
			NotBefore: root.NotBefore, NotAfter: root.NotAfter,
			IsCA: true, BasicConstraintsValid: true, MaxPathLen: root.MaxPathLen, MaxPathLenZero: root.MaxPathLenZero,
			KeyUsage: x509.KeyUsageCertSign,
			// Constraints bind intermediate CAs too, and Istio's have a DNS name. Proxies identify a peer only by its URI.
			PermittedURIDomains: []string{s.Domain}, PermittedDNSDomainsCritical: true,
		}
		der, err := x509.CreateCertificate(nil, template, issuer, root.PublicKey, key)
		if err != nil {
			return nil, fmt.Errorf("create a trust anchor for %q: %w", root.Subject, err)
		}
		anchors = append(anchors, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return anchors, nil
}
