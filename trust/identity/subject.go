package identity

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// proxyCommonName is the common name of a proxy's certificate, whose organizational unit is then ROLE/INSTANCE.
// Programs outside the mesh take a common name for a host or a user, so a workload's author must not choose it.
//
// Releases up to 0.4.0 require the old subject: the instance as the common name, and the role as the unit.
const proxyCommonName = "isthmus proxy"

// Request creates a proxy's certificate request. Its common name tells the control plane that the proxy reads both subjects.
func Request(key crypto.Signer) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: proxyCommonName}}, key)
	if err != nil {
		return nil, fmt.Errorf("create certificate request: %w", err)
	}
	return der, nil
}

// roleAndInstance reads either subject. It must have one organizational unit.
func roleAndInstance(subject pkix.Name) (mesh.ProxyKind, string) {
	role, instance := subject.OrganizationalUnit[0], subject.CommonName
	if instance == proxyCommonName {
		role, instance, _ = strings.Cut(role, "/")
	}
	return mesh.ProxyKind(role), instance
}

func withOldSubject(l ca.Leaf, r Record) ca.Leaf {
	l.CommonName, l.Unit, l.Serial = r.Instance, string(r.Kind), r.UID
	return l
}

// nameProxy returns l with the subject that the proxy can read, and its IssueResponse.RollbackChain.
// That certificate has expired and is not for servers, so it is good for nothing but a renewal.
func (i *Issuer) nameProxy(a *authority, l ca.Leaf, r Record, request []byte, now time.Time) (ca.Leaf, [][]byte, error) {
	old := withOldSubject(l, r)
	if csr, err := x509.ParseCertificateRequest(request); err != nil || csr.Subject.CommonName != proxyCommonName {
		if i.config.RejectOldProxies {
			err := status.Errorf(codes.PermissionDenied, "%s runs release 0.4.0 or earlier, which --reject-old-proxies denies a certificate", r)
			return l, nil, hint.Wrap(err, "upgrade the proxy")
		}
		return old, nil, nil
	}
	old.Usage, old.Life = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, 0
	expired, err := a.ca.NewLeaf(old, now)
	if err != nil {
		return l, nil, fmt.Errorf("identity of %s: %w", r, err)
	}
	l.CommonName, l.Unit, l.Serial = proxyCommonName, string(r.Kind)+"/"+r.Instance, r.UID
	return l, [][]byte{expired.Raw, a.ca.Certificate.Raw}, nil
}
