//go:build long

package rootkey_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

func TestRetiredKeyAndCertificateAreNamed(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	v.PKI("pki", "ec")
	options.Vault.TokenFile, options.Vault.PKI = v.TokenFile(time.Hour, "transit", "pki"), "pki"
	m := meshtest.Start(t, meshtest.Alone("east", "west"))
	east := m.Cluster("east")
	found(t, east, options)
	m.Cluster("west").Join(east.Token("west"))
	awaitCheckOf(t, east, "corporate-ca", "ok")
	request := &adminrpc.DescribeRetiredRootRequest{RootId: status(t, east).GetRoots()[0].GetRootId()}
	rotate(t, east)

	retired := must(adminrpc.NewRootCertificationClient(east.Admin()).DescribeRetiredRoot(t.Context(), request))(t)
	if retired.GetKeyLocation() != "vault:transit/root:2" || len(retired.GetCertificates()) != 1 {
		t.Fatalf("got %v, want version 2 and one certificate", retired)
	}
	if v.Write("pki/revoke", map[string]any{"serial_number": retired.GetCertificates()[0].GetSerial()})["revocation_time"] == nil {
		t.Error("Vault revoked no certificate")
	}
	east.Restart()
	awaitCheckOf(t, east, "retired-root-key", "warn", "vault:transit/root:2")
	v.Write("transit/keys/root/config", map[string]any{"min_decryption_version": 3, "min_encryption_version": 3})
	awaitCheckOf(t, east, "retired-root-key", "")
	awaitCheck(t, east, "ok")
}

func TestUnsuitableIssuerIsAskedOnce(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	v.PKI("pki", "ec")
	tight := v.Write("pki/root/generate/internal", map[string]any{
		"common_name": "Example tight", "key_type": "ec", "ttl": "87600h", "max_path_length": 1,
	})["issuer_id"]
	wide := v.Read("pki/config/issuers")["default"]
	v.Write("pki/config/issuers", map[string]any{"default": tight})
	options.Vault.TokenFile, options.Vault.PKI = v.TokenFile(time.Hour, "transit", "pki"), "pki"
	east := meshtest.Start(t, meshtest.Alone("east")).Cluster("east")
	east.Reconfigure(func(c *controlplane.Config) { c.RootCertificateLifetime = 90 * 24 * time.Hour })
	found(t, east, options)
	awaitCheckOf(t, east, "root-issuer", "warn", "isthmus trust root retry", "serial number")
	east.Restart()
	awaitCheckOf(t, east, "root-issuer", "warn", "isthmus trust root retry", "serial number")

	v.Write("pki/config/issuers", map[string]any{"default": wide})
	must(adminrpc.NewRootCertificationClient(east.Admin()).RetryRootRequest(t.Context(), &adminrpc.RetryRootRequestRequest{}))(t)
	awaitCheckOf(t, east, "corporate-ca", "ok")
	if got := v.List("pki/certs"); len(got) != 4 {
		t.Errorf("Vault has the certificates %q, want two roots, an unusable certificate and a usable one", got)
	}
	end := time.Unix(status(t, east).GetRoots()[0].GetChain()[0].GetNotAfterUnix(), 0)
	if days := time.Until(end).Hours() / 24; days < 89 || days > 91 {
		t.Errorf("the certificate expires in %.1f days, want 90", days)
	}
}

func TestSuccessorWarnsOfItsToken(t *testing.T) {
	t.Parallel()
	v, options := transit(t)
	west := meshtest.Start(t, meshtest.Alone("west")).Cluster("west")
	file := options.Vault.TokenFile
	v.Write("auth/token/revoke", map[string]any{"token": strings.TrimSpace(string(must(os.ReadFile(file))(t)))})
	configure(west, options)
	awaitCheckOf(t, west, "vault-token", "warn", "lookup-self")

	// This token has a maximum lifetime, and warns in the last sixth of it.
	v.Write("auth/token/create-orphan", map[string]any{"id": "limited", "policies": []string{"transit"}, "explicit_max_ttl": "60s"})
	if err := os.WriteFile(file, []byte("limited"), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitCheckOf(t, west, "vault-token", "warn", "Vault token expire")
	if err := os.Rename(v.TokenFile(time.Hour, "transit"), file); err != nil {
		t.Fatal(err)
	}
	awaitCheckOf(t, west, "vault-token", "")
}
