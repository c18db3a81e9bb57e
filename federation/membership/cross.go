package membership

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/rootkey"
)

// crossAction is the audit action of a change of cross-certificates. Its object is a root, or "all" for a removal.
const crossAction audit.Action = "root_certificate"

// RootCSR returns the request for a root's cross-certificate, as PEM. It takes no lock, because the key may be remote.
func (a *Authority) RootCSR(id mesh.RootID) ([]byte, error) {
	s := a.m.standing.Load()
	if s == nil || s.roots[id] == nil {
		return nil, fmt.Errorf("this cluster does not have the key of root CA %s", id)
	}
	d := a.m.roster.Current()
	root, ok := d.Root(id[:])
	if !ok {
		return nil, fmt.Errorf("root CA %s is no longer in use", id)
	}
	return crosscert.CSR(root.Certificate, s.roots[id].Signer, string(d.Federation))
}

// CrossCertify publishes a root's verified cross-certificate. Source names the automatic issuer, if there was one.
func (a *Authority) CrossCertify(id mesh.RootID, chain crosscert.Chain, source string) error {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	entry := audit.Entry{Action: crossAction, Object: id.String(), Detail: map[string]string{
		"issuer": crosscert.Name(chain[0].Issuer), "serial": chain[0].SerialNumber.Text(16), "source": cmp.Or(source, "import"),
		"expires": chain.FirstToExpire().NotAfter.UTC().Format(time.RFC3339),
	}}
	return a.recorded(entry, func(prev *document.Sealed, key document.Key) (*document.Sealed, error) {
		return document.CrossCertify(prev, key, id, chain, source, a.m.now())
	})
}

// RemoveCross returns the federation to roots that are only self-signed.
func (a *Authority) RemoveCross() error {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	entry := audit.Entry{Action: crossAction, Object: "all", Detail: map[string]string{"source": "remove"}}
	return a.recorded(entry, func(prev *document.Sealed, key document.Key) (*document.Sealed, error) {
		return document.RemoveCross(prev, key, a.m.now())
	})
}

// aboveWorkloads returns what workloads present after an intermediate CA that root id signed.
func aboveWorkloads(d *document.Document, id mesh.RootID, intermediate *x509.Certificate) []*x509.Certificate {
	root, ok := d.Root(id[:])
	if !ok {
		return nil
	}
	var previous crosscert.Chain
	if r := d.Rotation; root.Bridge != nil && !r.Forced { // a compromised root's certificate is about to be revoked
		if from, ok := d.Root(r.From[:]); ok {
			previous = from.Cross()
		}
	}
	levels := 1
	if ca.Delegates(intermediate) {
		levels++
	}
	return crosscert.Above(levels, root.Cross(), root.Bridge, previous, d.Issued)
}

// workloadIssuer is d.issuer with the cross-certificate. Control planes do not present that to each other.
func (d *derived) workloadIssuer() *ca.Issuer {
	above := aboveWorkloads(d.document.Document, d.issuing.Root, d.issuer.Certificate)
	if len(above) == 0 {
		return d.issuer
	}
	with := *d.issuer
	with.Chain = append([]*x509.Certificate{with.Certificate}, above...)
	return &with
}

// setKeyID signs a new root's certificate again if its key identifier is to be computed by another method. An empty
// method means that of the old root, so that a corporate CA that suited the old root suits the new one. The first root
// has no old one, and gets the method of most CAs.
func setKeyID(issuer *ca.Issuer, added *document.Key, old *x509.Certificate, method string) error {
	template := *issuer.Certificate
	if method == "" && old != nil {
		method = crosscert.KeyIDMethod(old)
	}
	id, err := crosscert.KeyID(&template, cmp.Or(method, crosscert.SHA1))
	if err != nil || bytes.Equal(id, template.SubjectKeyId) {
		return err
	}
	template.SubjectKeyId = id
	der, err := x509.CreateCertificate(rand.Reader, &template, &template, template.PublicKey, issuer.Signer)
	if err != nil {
		return fmt.Errorf("create root CA: %w", err)
	}
	issuer.Certificate, err = x509.ParseCertificate(der)
	added.Root.Certificate = issuer.Certificate
	return err
}

// RootKeyFailure returns why the last signature with a root's external key failed, if it did. It does not block.
func (m *Membership) RootKeyFailure(id mesh.RootID) error {
	if s := m.standing.Load(); s != nil && s.roots[id] != nil {
		return rootkey.LastFailure(s.roots[id].Signer)
	}
	return nil
}
