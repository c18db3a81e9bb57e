package trust

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/trust/crosscert"
)

func must[T any](value T, err error) T {
	command.Must(err)
	return value
}

type testCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newTestCA(name string, parent *testCA, pathLength int) *testCA {
	ca := &testCA{key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), cert: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), KeyUsage: x509.KeyUsageCertSign,
		IsCA: true, BasicConstraintsValid: true, MaxPathLen: pathLength, MaxPathLenZero: pathLength == 0,
	}}
	if parent == nil {
		parent = ca
	}
	ca.cert = must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, ca.cert, parent.cert, ca.key.Public(), parent.key))))
	return ca
}

func (ca *testCA) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.cert.Raw})
}

// cluster publishes ca as Istio's root, and has a Secret for each of some CAs.
func (ca *testCA) cluster(secrets map[string]*testCA) command.Tunnel {
	objects := map[string]map[string]any{"istio-ca-root-cert": {"data": map[string]any{"root-cert.pem": string(ca.pem())}}}
	for name, signer := range secrets {
		key := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: must(x509.MarshalECPrivateKey(signer.key))})
		objects[name] = map[string]any{"data": map[string]any{
			"ca-cert.pem": base64.StdEncoding.EncodeToString(signer.pem()), "ca-key.pem": base64.StdEncoding.EncodeToString(key),
		}}
	}
	return command.Tunnel{Object: func(_ context.Context, _, _, _, name string) (map[string]any, error) { return objects[name], nil }}
}

type certifiable struct {
	adminrpc.TrustClient
	adminrpc.RootCertificationClient
	root  *testCA
	chain []*adminpb.TrustCertificate
}

func (c certifiable) TrustStatus(context.Context, *adminpb.TrustStatusRequest, ...grpc.CallOption) (*adminpb.TrustStatusResponse, error) {
	return &adminpb.TrustStatusResponse{Roots: []*adminpb.TrustRoot{{Chain: c.chain}}}, nil
}

func (c certifiable) CreateRootCSR(
	context.Context, *adminrpc.CreateRootCSRRequest, ...grpc.CallOption,
) (*adminrpc.CreateRootCSRResponse, error) {
	return &adminrpc.CreateRootCSRResponse{Csr: must(crosscert.CSR(c.root.cert, c.root.key, "mesh.example"))}, nil
}

func TestIstioCertifiesTheRoot(t *testing.T) {
	ours, istio, other := newTestCA("isthmus root a", nil, -1), newTestCA("istio", nil, -1), newTestCA("istio", nil, -1)
	under := func(offset int64) []*adminpb.TrustCertificate {
		return []*adminpb.TrustCertificate{{Subject: "CN=istio", NotAfterUnix: istio.cert.NotAfter.Unix() + offset}}
	}
	type secrets = map[string]*testCA
	for name, c := range map[string]struct {
		secrets secrets
		chain   []*adminpb.TrustCertificate
		problem string
	}{
		"self-signed":      {secrets{"istio-ca-secret": istio}, nil, ""},
		"renewal":          {secrets{"istio-ca-secret": istio}, under(0), ""},
		"plugged in":       {secrets{"cacerts": newTestCA("east", istio, 2), "istio-ca-secret": other}, nil, ""},
		"unused cacerts":   {secrets{"cacerts": other, "istio-ca-secret": istio}, nil, ""},
		"path length 0":    {secrets{"cacerts": newTestCA("east", istio, 0), "istio-ca-secret": other}, nil, "path length"},
		"an external CA":   {nil, nil, "neither"},
		"another istiod's": {secrets{"istio-ca-secret": istio}, under(1), "another CA"},
	} {
		var ders [][]byte
		cp := certifiable{root: ours, chain: c.chain}
		ca, err := readIstioCA(t.Context(), istio.cluster(c.secrets), []string{"istio-system"})
		if err == nil {
			ders, err = ca.certify(t.Context(), command.Client{Trust: cp, Roots: cp}, time.Now())
		}
		if err != nil || c.problem != "" {
			if err == nil || c.problem == "" || !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%s: %v, want %q", name, err, c.problem)
			}
			continue
		}
		certs := must(crosscert.Parse(ders))
		chain := must(crosscert.Build(certs[0], certs, time.Now()))
		err = chain.Check(crosscert.Needs{Root: ours.cert, TrustDomains: []string{"east.mesh.example"}, Levels: 1}, time.Now())
		if open := chain.Unconstrained("mesh.example"); err != nil || open != "" || !chain[len(chain)-1].Equal(istio.cert) {
			t.Errorf("%s: a chain under %s: %v %s", name, chain.Top(), err, open)
		}
	}
}
