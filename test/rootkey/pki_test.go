//go:build long

package rootkey_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/test/kit/meshtest"
)

// awaitVerified waits until OpenSSL accepts a workload's chain under the corporate root alone.
func awaitVerified(t *testing.T, c *meshtest.Cluster, corporate []byte) {
	t.Helper()
	root, chain := filepath.Join(t.TempDir(), "root.pem"), filepath.Join(t.TempDir(), "chain.pem")
	openssl, id, last := must(exec.LookPath("openssl"))(t), must(c.Identity(t.Context(), "shop", "client"))(t), ""
	until(t, "a chain that OpenSSL accepts", func() bool {
		id = c.Renew(id)
		for path, text := range map[string][]byte{root: corporate, chain: id.ChainPEM()} {
			if err := os.WriteFile(path, text, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		out, err := exec.Command(openssl, "verify", "-trusted", root, "-untrusted", chain, chain).CombinedOutput()
		if string(out) != last {
			last = string(out)
			t.Log(last)
		}
		time.Sleep(time.Second) // the control plane limits the rate of renewals
		return err == nil
	})
}

func TestVaultPKICertifiesEachRoot(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	first, second := v.PKI("pki", "rsa"), v.PKI("offline", "ec")
	// The second company has an issuing CA below its root, with the shortest path length that suffices.
	v.Write("sys/mounts/issuing", map[string]any{"type": "pki", "config": map[string]any{"max_lease_ttl": "2000h"}})
	csr := v.Write("issuing/intermediate/generate/internal", map[string]any{"common_name": "Example issuing CA", "key_type": "ec"})["csr"]
	signed := v.Write("offline/root/sign-intermediate", map[string]any{"csr": csr, "ttl": "1000h", "max_path_length": 3})["certificate"]
	v.Write("issuing/intermediate/set-signed", map[string]any{"certificate": signed.(string) + "\n" + string(second)})
	v.Write("issuing/issuer/default", map[string]any{"issuer_name": "mesh"})
	options.Vault.TokenFile, options.Vault.PKI = v.TokenFile(time.Hour, "transit", "pki", "issuing"), "pki"
	m := meshtest.Start(t, meshtest.Alone("east", "west"))
	east, west := m.Cluster("east"), m.Cluster("west")
	found(t, east, options)
	west.Join(east.Token("west"))
	rotate(t, east)
	awaitVerified(t, west, first)
	if s := status(t, east); s.GetIssuer() != "Vault PKI pki" || s.GetRoots()[0].GetKeyLocation() != "vault:transit/root:3" {
		t.Errorf("status has issuer %q and roots %v", s.GetIssuer(), s.GetRoots())
	}

	options.Vault.PKI = "issuing/issuer/mesh"
	configure(east, options)
	until(t, "the issuer's error", func() bool { return strings.Contains(status(t, east).GetIssuerError(), "permission denied") })
	v.Write("sys/policies/acl/issuing", map[string]any{"policy": `path "issuing/issuer/mesh/sign-intermediate" { capabilities = ["update"] }`})
	awaitVerified(t, west, second)
}
