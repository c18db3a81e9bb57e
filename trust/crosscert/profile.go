package crosscert

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"net"
	"slices"
	"strings"
)

// noMail is the only permitted mail domain, which cannot exist (RFC 6761). OpenSSL ignores an empty exclusion of email names.
const noMail = "invalid"

// noIP is the only permitted IP range, one address for documentation (RFC 5737). Java fails on an exclusion of IPv4
// addresses above the intermediate CA's exclusion of IPv6 addresses.
var noIP = net.IPNet{IP: net.IP{192, 0, 2, 0}, Mask: net.CIDRMask(32, 32)}

// The tags of a GeneralName (RFC 5280, section 4.2.1.6).
const (
	emailName     = 1
	dnsName       = 2
	directoryName = 4
	uriName       = 6
	ipName        = 7
)

type subtree struct{ Base asn1.RawValue }

type nameConstraints struct {
	Permitted []subtree `asn1:"optional,tag:0"`
	Excluded  []subtree `asn1:"optional,tag:1"`
}

// onlySPIFFE returns the name constraints that permit a federation's SPIFFE IDs and no other name.
// DNS names are excluded as the intermediate CAs do it, because Java cannot combine that form with any other.
//
// For the same reason, no common name looks like a host name, and Java rejects workloads under a corporate CA that is limited to DNS
// domains. Permitting one unused name in all our CAs would satisfy it. But members require the empty exclusion, and Java rejects a
// mix of both forms.
func onlySPIFFE(federation string) nameConstraints {
	name := func(tag int, value []byte) subtree {
		return subtree{asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: tag, Bytes: value}}
	}
	return nameConstraints{
		Permitted: []subtree{
			name(uriName, []byte("."+federation)), name(emailName, []byte(noMail)), name(ipName, slices.Concat(noIP.IP, net.IP(noIP.Mask))),
		},
		Excluded: []subtree{name(dnsName, nil)},
	}
}

// only reports whether a list of permitted values sets a limit, and every value is within the wanted one.
func only[T any](permitted []T, within func(T) bool) bool {
	return len(permitted) > 0 && !slices.ContainsFunc(permitted, func(v T) bool { return !within(v) })
}

func isNoMail(domain string) bool { return domain == noMail }

func isNoIP(r *net.IPNet) bool { return r.String() == noIP.String() }

func deniesIPs(c *x509.Certificate) bool {
	excludes := func(cidr string) bool {
		return slices.ContainsFunc(c.ExcludedIPRanges, func(r *net.IPNet) bool { return r.String() == cidr })
	}
	return only(c.PermittedIPRanges, isNoIP) || excludes("0.0.0.0/0") && excludes("::/0")
}

// breaksJava reports whether c constrains DNS, email or IP names in another way than the request does.
// Java throws an exception when it merges those constraints with the ones below.
func breaksJava(c *x509.Certificate) bool {
	return slices.ContainsFunc(slices.Concat(c.PermittedDNSDomains, c.ExcludedDNSDomains), func(d string) bool { return d != "" }) ||
		len(c.PermittedEmailAddresses) > 0 && !slices.Contains(c.PermittedEmailAddresses, noMail) ||
		len(c.PermittedIPRanges) > 0 && !only(c.PermittedIPRanges, isNoIP) || len(c.ExcludedIPRanges) > 0
}

// Unconstrained describes what the root CA's key can certify under the corporate root, other than the federation's
// SPIFFE IDs for TLS. It returns "" if the chain allows nothing else.
func (c Chain) Unconstrained(federation string) string {
	ours := func(host string) bool { return strings.HasSuffix(strings.ToLower(host), "."+federation) }
	forTLS := func(u x509.ExtKeyUsage) bool {
		return u == x509.ExtKeyUsageServerAuth || u == x509.ExtKeyUsageClientAuth
	}
	var open []string
	need := func(what string, limits func(*x509.Certificate) bool) {
		if !slices.ContainsFunc(c, limits) {
			open = append(open, what)
		}
	}
	need("DNS names", func(c *x509.Certificate) bool { return slices.Contains(c.ExcludedDNSDomains, "") })
	need("IP addresses", deniesIPs)
	need("email addresses", func(c *x509.Certificate) bool { return only(c.PermittedEmailAddresses, isNoMail) })
	need("URIs outside the federation", func(c *x509.Certificate) bool { return only(c.PermittedURIDomains, ours) })
	need("uses other than TLS", func(c *x509.Certificate) bool { return only(c.ExtKeyUsage, forTLS) && len(c.UnknownExtKeyUsage) == 0 })
	if len(open) == 0 {
		return ""
	}
	return fmt.Sprintf("the root CA's key can issue certificates under %q for %s", c.Top(), strings.Join(open, ", "))
}

// Caveats lists the limitations of a chain that passes [Chain.Check].
func (c Chain) Caveats(n Needs) (out []string) {
	for _, cert := range c {
		if breaksJava(cert) {
			out = append(out, fmt.Sprintf("Java rejects workloads, because %q has its own DNS, email or IP name constraints", Name(cert.Subject)))
		}
		if cert.KeyUsage == 0 {
			out = append(out, fmt.Sprintf("Python 3.13 and later reject workloads, because %q has no key usage", Name(cert.Subject)))
		}
	}
	if c.OmitsBridge(n.Levels) {
		out = append(out, fmt.Sprintf("a rotation waits for offline clusters and proxies before the new root CA signs, "+
			"because with a bridge certificate %v", c.Fits(n.Levels+1)))
	}
	return out
}

// attributeNames are the attributes of corporate CAs' names that crypto/x509 formats as numbers.
var attributeNames = map[string]string{"0.9.2342.19200300.100.1.25": "DC", "1.2.840.113549.1.9.1": "emailAddress"}

// Name formats a parsed subject or issuer as RFC 4514 does.
func Name(name pkix.Name) string {
	var parts []string
	for _, attribute := range slices.Backward(name.Names) {
		part := pkix.RDNSequence{{attribute}}.String()
		if short, ok := attributeNames[attribute.Type.String()]; ok {
			part = fmt.Sprintf("%s=%v", short, attribute.Value)
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ",")
}
