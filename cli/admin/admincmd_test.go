package admin

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/remoteadmin"
	"isthmus.dev/isthmus/cli/clitest"
)

func serve(t *testing.T, address string) string {
	alice := &adminpb.AdminCredential{Name: "alice", Serial: "4f", ReadOnly: true, CreatedBy: "unix:root"}
	return clitest.Serve(t, map[string]any{
		"ListAdminCredentials":  &adminpb.ListAdminCredentialsResponse{Address: address, Credentials: []*adminpb.AdminCredential{alice}},
		"CreateAdminCredential": &adminpb.CreateAdminCredentialResponse{Credential: alice, Certificate: []byte("leaf"), Ca: []byte("ca")},
		"RevokeAdminCredential": &adminpb.RevokeAdminCredentialResponse{Revoked: 1},
	})
}

func TestCreateWritesOnePrivateFile(t *testing.T) {
	out := filepath.Join(t.TempDir(), "alice.json")
	stdout, stderr, code := clitest.Run(t, Commands, "--admin", serve(t, "cp:15016"), "admin", "credential", "create", "alice", "--out", out, "-o", "json")
	data, err := os.ReadFile(out)
	if code != 0 || err != nil {
		t.Fatalf("exit %d, %v: %s", code, err, stderr)
	}
	var f remoteadmin.File
	if err := json.Unmarshal(data, &f); err != nil || f.Address != "cp:15016" || f.CA != "ca" || f.Certificate != "leaf" || !strings.Contains(f.Key, "PRIVATE KEY") {
		t.Errorf("file %s: %v", data, err)
	}
	if info, _ := os.Stat(out); info.Mode().Perm() != 0o600 || strings.Contains(stdout+stderr, "PRIVATE") || !strings.Contains(stdout, `"readOnly":true`) {
		t.Errorf("mode %v, output %s%s", info.Mode(), stdout, stderr)
	}
}

func TestCredentialCommands(t *testing.T) {
	listening, silent, dir := serve(t, "cp:15016"), serve(t, ""), t.TempDir()
	for _, c := range []struct {
		socket, args string
		code         int
		want         string
	}{
		{listening, "list", 0, "read-only"},
		{listening, "revoke alice", 0, "revoked alice"},
		{listening, "create alice --out - --address other:1", 0, `"address": "other:1"`},
		{listening, "create alice", 64, "--out is required"},
		{listening, "create alice --out - -o json", 64, "stdout"},
		{listening, "create alice --out - --address cp", 64, "HOST:PORT"},
		{listening, "create alice --out - --ttl 1s", 64, "--ttl"},
		{listening, "create alice --out " + dir, 1, "never overwritten"},
		{listening, "create alice --out " + dir + "/missing/f", 1, "the credential was revoked"},
		{listening, "list --credential f", 64, "cannot be combined"},
		{silent, "create alice --out -", 1, "--admin-listen"},
	} {
		stdout, stderr, code := clitest.Run(t, Commands, append([]string{"--admin", c.socket, "admin", "credential"}, strings.Fields(c.args)...)...)
		if code != c.code || !strings.Contains(stdout+stderr, c.want) {
			t.Errorf("%s: exit %d, want %d and %q:\n%s%s", c.args, code, c.code, c.want, stdout, stderr)
		}
	}
}
