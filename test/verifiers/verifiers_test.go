//go:build long

// Package verifiers_test shows workloads' chains, and forged ones, to the TLS libraries of programs outside the mesh.
package verifiers_test

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"

	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/store"
)

// ok is the verdict on an accepted chain. Any other verdict is an error message.
const ok = "ok"

// probe is one chain for one trust store.
type probe struct {
	chain []*x509.Certificate
	key   crypto.Signer
	root  string // a PEM file
	host  string // that the certificate must be valid for; empty: any
	port  int    // of a server on the loopback interface that presents chain
}

// verifier returns a verdict for each probe.
type verifier struct {
	name   string
	verify func(*testing.T, []probe) []string
}

func verifiers() []verifier {
	return []verifier{
		{"OpenSSL", each(withOpenSSL)},
		{"Go", each(withGo)},
		{"go-spiffe", each(withGoSPIFFE)},
		{"Java", program("java", "-XX:TieredStopAtLevel=1", "testdata/Client.java")},
		{"Node", program("node", "testdata/client.js")},
		{"Python", program("python3", "testdata/client.py")},
	}
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return v
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serve presents a chain to every client until the test ends, and returns its port.
func serve(t *testing.T, chain []*x509.Certificate, key crypto.Signer) int {
	config := &tls.Config{Certificates: []tls.Certificate{{Certificate: crosscert.DER(chain), PrivateKey: key}}, SessionTicketsDisabled: true}
	listener := must(tls.Listen("tcp", "127.0.0.1:0", config))(t)
	var serving sync.WaitGroup
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serving.Go(func() {
				_, _ = io.Copy(io.Discard, conn) // the client reports a failed handshake
				_ = conn.Close()
			})
		}
	})
	t.Cleanup(func() {
		check(t, listener.Close())
		serving.Wait()
	})
	return must(net.ResolveTCPAddr("tcp", listener.Addr().String()))(t).Port
}

func each(verify func(*testing.T, probe) error) func(*testing.T, []probe) []string {
	return func(t *testing.T, probes []probe) (verdicts []string) {
		for _, p := range probes {
			verdict := ok
			if err := verify(t, p); err != nil {
				verdict = err.Error()
			}
			verdicts = append(verdicts, verdict)
		}
		return verdicts
	}
}

// program starts a client once for all probes.
func program(name string, args ...string) func(*testing.T, []probe) []string {
	return func(t *testing.T, probes []probe) []string {
		var input strings.Builder
		for _, p := range probes {
			fmt.Fprintln(&input, p.port, p.root, cmp.Or(p.host, "-"))
		}
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Stdin, cmd.Stderr = strings.NewReader(input.String()), os.Stderr
		return strings.Split(strings.TrimSpace(string(must(cmd.Output())(t))), "\n")
	}
}

func withOpenSSL(t *testing.T, p probe) error {
	file := fmt.Sprintf("%s.%d", p.root, p.port)
	check(t, os.WriteFile(file, store.CertificatesPEM(p.chain), 0o600))
	args := []string{"verify", "-purpose", "sslserver", "-trusted", p.root, "-untrusted", file}
	if p.host != "" {
		args = append(args, "-verify_hostname", p.host)
	}
	out, err := exec.CommandContext(t.Context(), "openssl", append(args, file)...).CombinedOutput()
	if err == nil {
		return nil
	}
	if !bytes.Contains(out, []byte("verification failed")) {
		t.Fatalf("openssl: %v\n%s", err, out)
	}
	return fmt.Errorf("%q", out)
}

func withGo(t *testing.T, p probe) error {
	options := x509.VerifyOptions{DNSName: p.host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM(must(os.ReadFile(p.root))(t))
	for _, c := range p.chain[1:] {
		options.Intermediates.AddCert(c)
	}
	_, err := p.chain[0].Verify(options)
	return err
}

// withGoSPIFFE loads the chain as an application's own identity, and verifies it as a peer's, in the trust domain that it names.
func withGoSPIFFE(t *testing.T, p probe) error {
	svid, err := x509svid.ParseRaw(bytes.Join(crosscert.DER(p.chain), nil), must(x509.MarshalPKCS8PrivateKey(p.key))(t))
	if err != nil {
		return err
	}
	id, _, err := x509svid.Verify(p.chain, must(x509bundle.Load(svid.ID.TrustDomain(), p.root))(t))
	if err == nil && p.host != "" && id.TrustDomain().Name() != p.host {
		return fmt.Errorf("%s is not %s", id, p.host)
	}
	return err
}
