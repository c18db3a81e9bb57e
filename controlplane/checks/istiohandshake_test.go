package checks

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule/admission"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// signed returns a chain that starts with the template. Without an issuer, the certificate is a root.
func signed(t *testing.T, template *x509.Certificate, issuer *tls.Certificate) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Leaf: leaf, PrivateKey: key, Certificate: append([][]byte{der}, issuer.Certificate...)}
}

func TestIstioHandshakeVerifiesWhatAPodPresents(t *testing.T) {
	authority := func(name string, issuer *tls.Certificate, dnsNames ...string) *tls.Certificate {
		return signed(t, &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, DNSNames: dnsNames, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		}, issuer)
	}
	root := authority("root", nil)
	named := authority("intermediate", root, "istiod.istio-system.svc")
	leaf := func(issuer *tls.Certificate, domain, namespace string) *tls.Certificate {
		return signed(t, &x509.Certificate{URIs: []*url.URL{{Scheme: "spiffe", Host: domain, Path: "/ns/" + namespace + "/sa/web"}}}, issuer)
	}
	trust := &mesh.Trust{Federation: "mesh.test", IstioDomain: "cluster.local"}
	anchors, err := admission.IstioAnchors(&istiotrust.Setting{Domain: "cluster.local", Roots: root.Certificate}, trust)
	if err != nil {
		t.Fatal(err)
	}
	trust.IstioPEM = anchors
	s := &world.Snapshot{Identity: trust}
	if got := IstioHandshake(t.Context(), s, nil); got != nil {
		t.Errorf("without a pod of Istio's: %+v", got)
	}
	var pods []mesh.Update
	for namespace, address := range map[string]string{"bank": "192.0.2.1", "shop": "192.0.2.2"} {
		pods = append(pods, mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: namespace, Name: "web"}, ServiceAccount: "web", Bare: true,
			Address: netip.MustParseAddr(address), Labels: map[string]string{istiotrust.Label: istiotrust.Mutual},
		}})
	}
	s.Workloads = world.Folded{}.Apply(pods...).Snapshot().Workloads
	for _, c := range []struct {
		why        string
		bank, shop *tls.Certificate
		want       health.Status
		says       string
	}{
		{"an intermediate CA with a DNS name", nil, leaf(named, "cluster.local", "shop"), health.OK, "shop/web"},
		{"one valid chain of two", leaf(root, "cluster.local", "shop"), leaf(root, "cluster.local", "shop"), health.OK, "shop/web"},
		{"another root", nil, leaf(authority("other", nil), "cluster.local", "shop"), health.Fail, "unknown authority"},
		{"a member's trust domain", nil, leaf(named, "east.mesh.test", "shop"), health.Fail, "not permitted"},
		{"another identity", nil, leaf(named, "cluster.local", "bank"), health.Fail, "expected spiffe://cluster.local/ns/shop/sa/web"},
		{"no pod is reached", nil, nil, health.Warn, "refused"},
	} {
		dial := func(_ context.Context, _, address string) (net.Conn, error) {
			chain := map[string]*tls.Certificate{"192.0.2.1:9": c.bank, "192.0.2.2:9": c.shop}[address]
			if chain == nil {
				return nil, errors.New("refused")
			}
			return servingTLS(t, chain)
		}
		if got := IstioHandshake(t.Context(), s, dial); len(got) != 1 || got[0].Status != c.want || !strings.Contains(got[0].Message, c.says) {
			t.Errorf("%s: got %+v, want %s and %q", c.why, got, c.want, c.says)
		}
	}
}

// servingTLS returns a connection to a server that presents a chain.
func servingTLS(t *testing.T, chain *tls.Certificate) (net.Conn, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		_ = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{*chain}}).Handshake() // the client always aborts it
	}()
	return net.Dial("tcp", listener.Addr().String())
}
