// Package proxytest holds the fixtures that the tests of the agent and of its parts share. Only tests import it.
package proxytest

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/xds"
)

// The names under which a CA issues certificates.
const (
	Federation  = mesh.FederationName("demo.isthmus.internal")
	TrustDomain = mesh.TrustDomain("east.demo.isthmus.internal")
)

// Must gives the value or ends the test.
func Must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// CA is the certificate authority of a test cluster.
type CA struct {
	Roots        []*x509.Certificate
	Intermediate *ca.Issuer // signs leaf certificates
	AnchorPEM    []byte     // for all Roots
	t            *testing.T
}

// NewCA returns a CA with one root.
func NewCA(t *testing.T) *CA {
	c := &CA{t: t}
	c.Intermediate = c.AddRoot()
	return c
}

// AddRoot trusts one more root, and returns an intermediate under it.
func (c *CA) AddRoot() *ca.Issuer {
	now := time.Now()
	top := Must(ca.NewRoot(Federation, Must(ca.NewKey())(c.t), now))(c.t)
	key := Must(ca.NewKey())(c.t)
	cert := Must(top.NewIntermediate(TrustDomain, key.Public(), now))(c.t)
	c.Roots = append(c.Roots, top.Certificate)
	c.AnchorPEM = c.Anchors(now, c.Roots...)
	return &ca.Issuer{Certificate: cert, Chain: []*x509.Certificate{cert}, Signer: key}
}

// Anchors returns trust anchors for roots, made at the given time.
func (c *CA) Anchors(at time.Time, roots ...*x509.Certificate) []byte {
	return Must(anchor.Make(roots, []mesh.TrustDomain{TrustDomain}, at))(c.t)
}

// Leaf issues a certificate and returns its chain in DER. Any goroutine may call it.
func (c *CA) Leaf(l ca.Leaf) [][]byte {
	cert, err := c.Intermediate.NewLeaf(l, time.Now())
	if err != nil {
		c.t.Error(err)
		return nil
	}
	return [][]byte{cert.Raw, c.Intermediate.Certificate.Raw}
}

// WithAnchors returns state with an SDS secret that holds trust anchors.
func WithAnchors(t *testing.T, state xds.State, name string, anchorPEM []byte) xds.State {
	secret := &tlsv3.Secret{Name: name, Type: &tlsv3.Secret_ValidationContext{ValidationContext: &tlsv3.CertificateValidationContext{
		TrustedCa: &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: anchorPEM}},
	}}}
	return state.Apply(xds.SecretType, []xds.Resource{Must(xds.New(name, secret))(t)}, nil)
}

// Assignment returns the endpoints of an Envoy cluster that has one address.
func Assignment(name string, address *corev3.Address) *endpointv3.ClusterLoadAssignment {
	return &endpointv3.ClusterLoadAssignment{ClusterName: name, Endpoints: []*endpointv3.LocalityLbEndpoints{{
		LbEndpoints: []*endpointv3.LbEndpoint{{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: address}}}},
	}}}
}

// Ports is a report in words: "8000 up, 9999 down".
func Ports(ports []*workloadpb.PortHealth) string {
	var out []string
	for _, p := range ports {
		text := fmt.Sprint(p.Port, " ", strings.ToLower(strings.TrimPrefix(p.State.String(), "STATE_")))
		if p.LoopbackOnly {
			text += " loopback"
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}
