// Package openssltest runs an offline corporate CA with the openssl command, for tests.
package openssltest

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Key types of a CA.
const (
	RSA   = "rsa:2048"
	ECDSA = "ec -pkeyopt ec_paramgen_curve:P-384"
)

// CA is a corporate root or intermediate CA.
type CA struct {
	// Certificate is the CA's own, and Chain is that followed by those above it. Both are PEM.
	Certificate, Chain []byte

	t   testing.TB
	dir string
}

// Run runs openssl in dir and returns its output. Arguments are separated by spaces.
func Run(t testing.TB, dir string, stdin []byte, args string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "openssl", strings.Fields(args)...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, bytes.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("openssl %s: %v\n%s", args, err, &stderr)
	}
	return out
}

func write(t testing.TB, dir, name string, data []byte) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// NewRoot creates a self-signed CA. The name has no spaces.
func NewRoot(t testing.TB, name, key string) *CA {
	t.Helper()
	c := &CA{t: t, dir: t.TempDir()}
	c.Certificate = Run(t, c.dir, nil, "req -x509 -nodes -keyout ca.key -days 3650 -addext keyUsage=critical,keyCertSign -subj /O=Example/CN="+
		name+" -newkey "+key)
	c.Chain = c.Certificate
	write(t, c.dir, "ca.crt", c.Certificate)
	return c
}

// NewIntermediate creates a CA below c. Extensions are lines of an OpenSSL extension file.
func (c *CA) NewIntermediate(name, key string, extensions ...string) *CA {
	c.t.Helper()
	sub := &CA{t: c.t, dir: c.t.TempDir()}
	csr := Run(c.t, sub.dir, nil, "req -new -nodes -keyout ca.key -addext basicConstraints=critical,CA:true "+
		"-addext keyUsage=critical,keyCertSign -subj /O=Example/CN="+name+" -newkey "+key)
	sub.Certificate = c.Sign(csr, "-days 1825", extensions...)
	sub.Chain = append(bytes.Clone(sub.Certificate), c.Chain...)
	write(c.t, sub.dir, "ca.crt", sub.Certificate)
	return sub
}

// Sign signs a request for a year and copies its extensions. Args, for openssl x509, and extensions override that.
func (c *CA) Sign(csr []byte, args string, extensions ...string) []byte {
	c.t.Helper()
	if len(extensions) > 0 {
		write(c.t, c.dir, "extensions", []byte(strings.Join(extensions, "\n")+"\n"))
		args += " -extfile extensions"
	}
	return Run(c.t, c.dir, csr, "x509 -req -CA ca.crt -CAkey ca.key -copy_extensions copy -days 365 "+args)
}

// Verify runs openssl verify on a chain in PEM, leaf first, as a TLS client and server. It trusts only root.
func Verify(t testing.TB, root, chain []byte) error {
	t.Helper()
	dir := t.TempDir()
	write(t, dir, "root.crt", root)
	write(t, dir, "chain.crt", chain)
	for _, purpose := range []string{"sslclient", "sslserver"} {
		cmd := exec.CommandContext(t.Context(), "openssl", "verify", "-purpose", purpose,
			"-trusted", "root.crt", "-untrusted", "chain.crt", "chain.crt")
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("openssl verify: %w: %s", err, out)
		}
	}
	return nil
}
