package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// Helpers that stand in for Istio's CA and proxies.

const istioSettings = `{apiVersion: isthmus.dev/v1alpha1, kind: MeshSettings, metadata: {name: default, namespace: isthmus-system},
  spec: %s}`

// istioCA has the shape of istiod's self-signed CA.
type istioCA struct {
	// signer and key belong to an intermediate CA with a DNS name, as in the cacerts that Istio's tooling makes. pem is the root.
	signer *x509.Certificate
	key    *ecdsa.PrivateKey
	pem    []byte
}

func newIstioCA(t *testing.T) *istioCA {
	authority := func(name string, names ...string) *x509.Certificate {
		return &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, DNSNames: names, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		}
	}
	ca := &istioCA{signer: authority("root")}
	ca.signer, ca.key = ca.sign(t, ca.signer)
	ca.pem = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.signer.Raw})
	ca.signer, ca.key = ca.sign(t, authority("intermediate", "istiod.istio-system.svc"))
	return ca
}

// issue returns a workload's certificate chain and key, in PEM.
func (ca *istioCA) issue(t *testing.T, domain, account string, dnsNames ...string) []byte {
	leaf, key := ca.sign(t, &x509.Certificate{
		DNSNames: dnsNames,
		URIs:     []*url.URL{{Scheme: "spiffe", Host: domain, Path: "/ns/shop/sa/" + account}}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	})
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.signer.Raw}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func (ca *istioCA) sign(t *testing.T, template *x509.Certificate) (*x509.Certificate, *ecdsa.PrivateKey) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer := ca.key
	if signer == nil {
		signer = key
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Minute), time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, ca.signer, key.Public(), signer)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return certificate, key
}

const (
	bridgedService = `
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: shop}, spec: {selector: {app: web}, ports:
  [{name: http, port: 8000}, {name: tcp, port: 8001}, {name: any, port: 8002}, {name: grpc, port: 8003}]}}
---
{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: web, namespace: shop,
  annotations: {isthmus.dev/export-to: "east,west", isthmus.dev/require-sidecar: "true"}}}
---
{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: web, namespace: shop},
  spec: {host: web, trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}}
---
{apiVersion: security.istio.io/v1, kind: PeerAuthentication, metadata: {name: default, namespace: shop}, spec: {mtls: {mode: STRICT}}}
---
{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: good, namespace: shop},
  spec: {rules: [{from: [{source: {principals: [cluster.local/ns/shop/sa/good]}}]}]}}`
	bridgedEntry = `{apiVersion: networking.istio.io/v1, kind: WorkloadEntry,
  metadata: {name: old, namespace: shop, annotations: {isthmus.dev/proxy: istio}},
  spec: {address: 10.244.0.1, serviceAccount: web, labels: {app: web, version: old}}}`
	// onlyOld keeps the client from the slots of moved pods.
	onlyOld = `
{apiVersion: networking.istio.io/v1, kind: DestinationRule, metadata: {name: web, namespace: shop},
  spec: {host: web, subsets: [{name: old, labels: {version: old}}]}}
---
{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: web, namespace: shop}, spec: {hosts: [web],
  http: [{route: [{destination: {host: web, subset: old}}]}], tcp: [{route: [{destination: {host: web, subset: old}}]}]}}`
	istioGatewayPort = "15444"
)

// playIstioCluster responds with its first argument. Given a directory too, it is also Istio's sidecar and east-west gateway.
func playIstioCluster(args []string) error {
	server := &http.Server{Protocols: new(http.Protocols)}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, args[0]) })
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	failed := make(chan error)
	for port := 8000; port <= 8003; port++ {
		l, err := net.Listen("tcp4", fmt.Sprint(":", port))
		if err != nil {
			return err
		}
		if len(args) > 1 {
			l = istioSidecar{l, filepath.Join(args[1], "pair.pem")}
		}
		go func() { failed <- server.Serve(l) }()
	}
	if len(args) == 1 {
		fmt.Println("ready")
		return <-failed
	}
	gateway, err := net.Listen("tcp4", ":"+istioGatewayPort)
	for err == nil {
		var c net.Conn
		if c, err = gateway.Accept(); err == nil {
			go autoPassthrough(c, args[1])
		}
	}
	return err
}

// istioSidecar terminates mTLS and hides that, so that the HTTP server detects the version as Istio does.
type istioSidecar struct {
	net.Listener
	pair string
}

func (l istioSidecar) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	load := func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(l.pair, l.pair)
		return &pair, err
	}
	return struct{ net.Conn }{tls.Server(c, &tls.Config{ClientAuth: tls.RequireAnyClientCert, GetCertificate: load})}, err
}

// helloReader records what a TLS server reads, and discards what it writes.
type helloReader struct {
	net.Conn
	seen bytes.Buffer
}

func (r *helloReader) Read(b []byte) (int, error) { return io.TeeReader(r.Conn, &r.seen).Read(b) }

func (r *helloReader) Write(b []byte) (int, error) { return len(b), nil }

// autoPassthrough forwards a connection with Istio's SNI and ALPN to the address in the directory's file for its subset.
func autoPassthrough(c net.Conn, dir string) {
	defer func() { _ = c.Close() }()
	var hello tls.ClientHelloInfo
	reader := &helloReader{Conn: c}
	_ = tls.Server(reader, &tls.Config{GetConfigForClient: func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		hello = *h
		return nil, errors.ErrUnsupported
	}}).Handshake()
	name := strings.Split(hello.ServerName, "_.")
	if len(name) != 4 || name[0] != "outbound" || name[3] != "web.shop.svc.cluster.local" || !slices.Contains(hello.SupportedProtos, "istio") {
		return
	}
	address, err := os.ReadFile(filepath.Join(dir, "subset-"+name[2]))
	if err != nil {
		return
	}
	pod, err := net.Dial("tcp4", net.JoinHostPort(string(address), name[1]))
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(pod, io.MultiReader(&reader.seen, c))
		_ = pod.Close()
	}()
	_, _ = io.Copy(c, pod)
}

// istio writes an object of namespace shop.
func istio(kind, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: networking.istio.io/v1\nkind: %s\nmetadata: {name: %s, namespace: shop}\nspec: %s\n", kind, name, spec)
}

// found gives "level code object" of findings in a document.
func found(t *testing.T, doc string) (out []string) {
	t.Helper()
	var list struct {
		Findings []struct{ Code, Level, Object string }
	}
	if err := json.Unmarshal([]byte(doc), &list); err != nil {
		t.Fatalf("not a document of findings: %v\n%s", err, doc)
	}
	for _, f := range list.Findings {
		out = append(out, f.Level+" "+f.Code+" "+f.Object)
	}
	return out
}

// security writes an object of security.istio.io in a namespace.
func security(kind, namespace, name, spec string) string {
	return fmt.Sprintf("---\napiVersion: security.istio.io/v1\nkind: %s\nmetadata: {name: %s, namespace: %s}\nspec: %s\n", kind, name, namespace, spec)
}
