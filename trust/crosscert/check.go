package crosscert

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

const (
	// clockSkew is how far a CA's clock may be ahead.
	clockSkew = 5 * time.Minute
	// maxRSABits is the largest key that crypto/tls accepts anywhere in a peer's chain.
	maxRSABits = 8192
)

// Needs is what a federation requires of a Chain.
type Needs struct {
	// Root is the self-signed certificate of the federation's root CA.
	Root *x509.Certificate
	// Federation is the name that every member's trust domain ends with.
	Federation   string
	TrustDomains []string
	// Levels is the number of CAs between the root and a workload: 1, or 2 with SPIRE.
	Levels int
}

// Check returns why workloads would not verify under the corporate root with this chain, which [Build] returned.
func (c Chain) Check(n Needs, now time.Time) error {
	if err := checkIdentity(c[0], n.Root); err != nil {
		return err
	}
	for i, cert := range c {
		if err := checkValidity(cert, now); err != nil {
			return err
		}
		if err := checkUsage(cert, i < len(c.Presented())); err != nil {
			return hint.Wrap(fmt.Errorf("the certificate of %q %w", Name(cert.Subject), err),
				"use a CA and a profile for subordinate CAs that may issue TLS client and server certificates")
		}
		if err := checkNames(cert, n.TrustDomains); err != nil {
			return hint.Wrapf(fmt.Errorf("the name constraints of %q %w", Name(cert.Subject), err),
				"use a CA and a profile that permit the URI subtree .%s and constrain only DNS, IP, email and URI names", n.Federation)
		}
	}
	return c.Fits(n.Levels)
}

func checkIdentity(cross, root *x509.Certificate) error {
	if !bytes.Equal(cross.RawSubject, root.RawSubject) {
		err := fmt.Errorf("the certificate has the subject %q instead of %q", Name(cross.Subject), root.Subject)
		if cross.Subject.String() == root.Subject.String() {
			err = fmt.Errorf("the certificate's subject %q has another ASN.1 string type than the request's", cross.Subject)
		}
		return hint.Wrap(err, "have the CA copy the subject from the request unchanged")
	}
	if !cross.IsCA {
		return hint.Wrap(fmt.Errorf("the certificate of %q is not a CA certificate", cross.Subject),
			"have the CA copy the request's extensions, or use its profile for subordinate CAs")
	}
	if len(cross.SubjectKeyId) == 0 || bytes.Equal(cross.SubjectKeyId, root.SubjectKeyId) {
		return nil
	}
	err := fmt.Errorf("the certificate has the subject key identifier %s instead of %s, so OpenSSL would reject workloads",
		FormatKeyID(cross.SubjectKeyId), FormatKeyID(root.SubjectKeyId))
	fix := "have the CA copy the identifier from the request"
	if method := KeyIDMethod(cross); method != "" {
		fix += "; if it cannot, abort any running rotation and rotate to a root with the identifier that this CA computes: " +
			"isthmus trust rotate --key-id " + method
	}
	return hint.Wrap(err, fix)
}

func checkValidity(c *x509.Certificate, now time.Time) error {
	if now.After(c.NotAfter) {
		return hint.Wrap(fmt.Errorf("the certificate of %q expired at %s", Name(c.Subject), c.NotAfter.UTC().Format(time.RFC3339)),
			"get a current certificate from the CA")
	}
	if now.Add(clockSkew).Before(c.NotBefore) {
		return hint.Wrap(fmt.Errorf("the certificate of %q is not valid before %s", Name(c.Subject), c.NotBefore.UTC().Format(time.RFC3339)),
			"import it after that time, or check the clocks")
	}
	return nil
}

// checkUsage requires a key usage of a presented certificate, because go-spiffe otherwise rejects the application's own identity.
func checkUsage(c *x509.Certificate, presented bool) error {
	permits := func(u x509.ExtKeyUsage) bool { return slices.Contains(c.ExtKeyUsage, u) }
	restricted := len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) > 0
	key, _ := c.PublicKey.(*rsa.PublicKey)
	switch {
	case (presented || c.KeyUsage != 0) && c.KeyUsage&x509.KeyUsageCertSign == 0:
		return errors.New("lacks the key usage keyCertSign")
	case restricted && (!permits(x509.ExtKeyUsageServerAuth) || !permits(x509.ExtKeyUsageClientAuth)):
		return errors.New("has an extended key usage that lacks serverAuth or clientAuth")
	case c.RequireExplicitPolicy > 0 || c.RequireExplicitPolicyZero:
		return errors.New("requires a certificate policy, which workload certificates do not have")
	case key != nil && key.N.BitLen() > maxRSABits:
		return fmt.Errorf("has an RSA key of %d bits (limit %d)", key.N.BitLen(), maxRSABits)
	}
	for _, id := range c.UnhandledCriticalExtensions {
		if !id.Equal(oidNameConstraints) { // see checkNames
			return fmt.Errorf("has the unknown critical extension %s", id)
		}
	}
	return nil
}

// checkNames applies URI constraints in the stricter of two readings: for OpenSSL "example.com" is one host, and for
// crypto/x509 it includes the subdomains.
func checkNames(c *x509.Certificate, trustDomains []string) error {
	for _, td := range trustDomains {
		within := func(constraint string) bool {
			constraint = strings.ToLower(constraint)
			return constraint == td || strings.HasPrefix(constraint, ".") && strings.HasSuffix(td, constraint)
		}
		if len(c.PermittedURIDomains) > 0 && !slices.ContainsFunc(c.PermittedURIDomains, within) {
			return fmt.Errorf("do not permit spiffe://%s", td)
		}
		for _, excluded := range c.ExcludedURIDomains {
			if excluded == "" || within(excluded) || within("."+excluded) {
				return fmt.Errorf("exclude spiffe://%s", td)
			}
		}
	}
	if permitsDirectoryNames(c) {
		return errors.New("permit only certain directory names, which the subjects of Isthmus certificates are not below")
	}
	if slices.ContainsFunc(c.UnhandledCriticalExtensions, oidNameConstraints.Equal) {
		return errors.New("are critical and have a type of name that Go rejects, such as a user principal name")
	}
	return nil
}

// permitsDirectoryNames reports whether c has a permitted subtree of that type, which crypto/x509 does not parse.
func permitsDirectoryNames(c *x509.Certificate) bool {
	for _, e := range c.Extensions {
		var constraints nameConstraints
		if !e.Id.Equal(oidNameConstraints) {
			continue
		}
		if _, err := asn1.Unmarshal(e.Value, &constraints); err == nil {
			return slices.ContainsFunc(constraints.Permitted, func(s subtree) bool { return s.Base.Tag == directoryName })
		}
	}
	return false
}
