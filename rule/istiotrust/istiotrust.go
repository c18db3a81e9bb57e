// Package istiotrust describes an Istio mesh in the same cluster, with whose sidecars this mesh uses mTLS during a migration.
package istiotrust

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// Istio's proxies use mTLS only with pods whose Label is Mutual.
const Label, Mutual = "security.istio.io/tlsMode", "istio"

// A namespace, pod or Gateway whose RevisionLabel is Revision belongs to Isthmus. Istiod takes that for another revision of itself.
const RevisionLabel, Revision = "istio.io/rev", "isthmus"

// GatewayClass is Istio's built-in class, and GatewayController the controllerName of its classes.
const GatewayClass, GatewayController = "istio", "istio.io/gateway-controller"

// ClientSuffix follows the service account in the workload name of Istio's clients, of which only the certificate is known.
const ClientSuffix = ".istio"

// An edge slot whose SlotLabel is Mutual has pods with Istio's sidecar. Only Istio's east-west gateway leads to them.
const SlotLabel = "isthmus.dev/proxy"

// HandshakeCheck is the ID of the check that verifies the certificate chain of one of Istio's pods.
const HandshakeCheck = "istio-handshake"

// MaxRoots leaves room for a rotation of Istio's root CA.
const MaxRoots = 4

// Covers reports whether a trust domain is within a federation's name. Istio's CA could then impersonate a member.
func Covers(federation, domain string) bool {
	return federation != "" && strings.HasSuffix("."+domain, "."+federation)
}

// Setting is the field trustIstio of MeshSettings.
type Setting struct {
	// Domain is Istio's trust domain.
	Domain string
	// Roots are its root certificates in DER, at least one.
	Roots [][]byte
}

// Certificates returns the parsed Roots.
func (s *Setting) Certificates() (out []*x509.Certificate) {
	for _, der := range s.Roots {
		if c, err := x509.ParseCertificate(der); err == nil { // ParseRoots has accepted it
			out = append(out, c)
		}
	}
	return out
}

// ParseRoots reads the CA certificates in a PEM text, and returns them in DER. Text around the blocks is ignored.
func ParseRoots(text string) (roots [][]byte, err error) {
	rest := []byte(text)
	blocks := bytes.Count(rest, []byte("-----BEGIN "))
	for block, rest := pem.Decode(rest); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("a PEM block has the type %.32q instead of CERTIFICATE", block.Type)
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		if err := checkRoot(c); err != nil {
			return nil, fmt.Errorf("certificate %.64q %w", c.Subject, err)
		}
		roots = append(roots, c.Raw)
	}
	switch {
	case len(roots) < blocks:
		return nil, errors.New("a PEM block is damaged, or has lost its line breaks")
	case len(roots) == 0:
		return nil, errors.New("the text has no PEM certificate")
	}
	return roots, nil
}

func checkRoot(c *x509.Certificate) error {
	if !c.IsCA {
		return errors.New("is not a CA certificate")
	}
	switch key := c.PublicKey.(type) {
	case *rsa.PublicKey:
		if key.N.BitLen() >= 2048 {
			return nil
		}
	case *ecdsa.PublicKey:
		if key.Curve.Params().BitSize >= 256 {
			return nil
		}
	}
	return errors.New("needs an RSA key of at least 2048 bits, or an ECDSA key of at least 256")
}

// GatewayNamespaces are those in which Istio's manual installs shared gateways. Callers must not change the list.
var GatewayNamespaces = []string{"istio-system", "istio-ingress", "istio-egress"}
