package identity

import (
	"crypto/x509"
	"fmt"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// Record is who a proxy is: what its certificate says beside the trust domain.
type Record struct {
	mesh.ProxyID
	Account string
	// UID tells the instance from others that had its name before; empty where names do not come back.
	UID string
}

// maxUID is how long the serial number of a subject may be (RFC 5280, appendix A.1), in bytes; UIDs of Kubernetes have 36.
const maxUID = 64

// Validate says why r cannot be a proxy.
func (r Record) Validate() error {
	if err := r.ProxyID.Validate(); err != nil {
		return hint.Wrapf(err, "a workload's proxy must be a %s in the workload's namespace; gateways run in namespace %s", mesh.Sidecar, mesh.SystemNamespace)
	}
	if !mesh.IsSubdomain(r.Account) {
		return fmt.Errorf("%s: service account %q is not a DNS-1123 name", r, r.Account)
	}
	if len(r.UID) > maxUID {
		return fmt.Errorf("%s: its UID has %d bytes (limit %d)", r, len(r.UID), maxUID)
	}
	return nil
}

// RecordOf reads the record and the trust domain from a certificate, which somebody has verified: namespace and account
// stand in its SPIFFE ID, role and instance in the subject (see proxyCommonName), with the UID as its serial number.
// The issuer took all of it from the token's record, nothing from a request.
func RecordOf(leaf *x509.Certificate) (mesh.TrustDomain, Record, error) {
	id, err := anchor.Identity(leaf)
	if err != nil {
		return "", Record{}, fmt.Errorf("proxy certificate: %w", err)
	}
	namespace, account, ok := id.Workload()
	if !ok || len(leaf.Subject.OrganizationalUnit) != 1 {
		return "", Record{}, fmt.Errorf("the certificate of %s is not a proxy certificate", id)
	}
	kind, instance := roleAndInstance(leaf.Subject)
	r := Record{
		ProxyID: mesh.ProxyID{Kind: kind, Namespace: namespace, Instance: instance},
		Account: account, UID: leaf.Subject.SerialNumber,
	}
	if err := r.Validate(); err != nil {
		return "", Record{}, fmt.Errorf("certificate of %s: %w", id, err)
	}
	return id.TrustDomain, r, nil
}
