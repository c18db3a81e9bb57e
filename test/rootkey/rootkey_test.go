//go:build long

// Package rootkey_test runs control planes whose root CA key is in a real Vault or in SoftHSM.
package rootkey_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/test/kit/meshtest"
	"isthmus.dev/isthmus/test/kit/vaulttest"
	"isthmus.dev/isthmus/trust/rootkey"
	"isthmus.dev/isthmus/trust/store"
)

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !ok(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// transit starts Vault with one Transit key, and returns the options of a control plane that uses it.
func transit(t *testing.T) (*vaulttest.Server, rootkey.Options) {
	t.Helper()
	v := vaulttest.Start(t)
	key := v.Transit("transit", "root")
	return v, rootkey.Options{Vault: rootkey.VaultOptions{
		Address: v.Address, CA: v.CA, TokenFile: v.TokenFile(time.Hour, "transit"), TransitKeys: []string{key},
	}}
}

func configure(c *meshtest.Cluster, o rootkey.Options) {
	c.Reconfigure(func(config *controlplane.Config) { config.RootKey = o })
}

func initialize(t *testing.T, c *meshtest.Cluster) (*adminpb.InitResponse, error) {
	return c.Federation().Init(t.Context(), &adminpb.InitRequest{
		Cluster: string(c.Name), Federation: string(meshtest.Federation), Gateways: []string{c.Gateway()},
	})
}

// found makes c the authority, and returns the recovery passphrase.
func found(t *testing.T, c *meshtest.Cluster, o rootkey.Options) string {
	t.Helper()
	configure(c, o)
	passphrase := must(initialize(t, c))(t).GetPassphrase()
	c.Ready()
	return passphrase
}

func join(t *testing.T, c *meshtest.Cluster, token string) error {
	_, err := c.Federation().Join(t.Context(), &adminpb.JoinRequest{Token: token, Gateways: []string{c.Gateway()}})
	return err
}

func status(t *testing.T, c *meshtest.Cluster) *adminpb.TrustStatusResponse {
	t.Helper()
	return must(c.Trust().TrustStatus(t.Context(), &adminpb.TrustStatusRequest{}))(t)
}

// awaitCheck waits until the check root-key has the status, and its message and hint together contain the words.
// A missing check has the status "".
func awaitCheck(t *testing.T, c *meshtest.Cluster, want string, words ...string) {
	t.Helper()
	awaitCheckOf(t, c, "root-key", want, words...)
}

func awaitCheckOf(t *testing.T, c *meshtest.Cluster, id, want string, words ...string) {
	t.Helper()
	last := "?"
	until(t, "the check "+id+" to be "+want+" with "+strings.Join(words, ", "), func() bool {
		var check *adminpb.Check
		for _, one := range must(c.Mesh().Check(t.Context(), &adminpb.CheckRequest{}))(t).GetChecks() {
			if one.GetId() == id {
				check = one
			}
		}
		if text := check.GetStatus() + " " + check.GetMessage() + "; " + check.GetHint(); text != last {
			last = text
			t.Log(text)
		}
		return check.GetStatus() == want && containsAll(last, words)
	})
}

func containsAll(text string, words []string) bool {
	for _, word := range words {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

func wantError(t *testing.T, err error, code string, words ...string) {
	t.Helper()
	if err == nil || hint.CodeOf(err) != code || !containsAll(err.Error()+"; "+hint.Of(err), words) {
		t.Fatalf("got %v (code %q, hint %q); want code %q and %q", err, hint.CodeOf(err), hint.Of(err), code, words)
	}
}

func rotate(t *testing.T, c *meshtest.Cluster) {
	t.Helper()
	epoch := status(t, c).GetEpoch()
	to := must(c.Trust().RotateRoot(t.Context(), &adminpb.RotateRootRequest{SoakMs: 1}))(t).GetRotation()
	until(t, "the end of rotation "+to.GetId(), func() bool {
		s := status(t, c)
		return s.GetPhase() == "idle" && s.GetEpoch() > epoch
	})
}

func backUpAuthority(t *testing.T, c *meshtest.Cluster) []byte {
	t.Helper()
	b := must(c.Trust().BackupAuthority(t.Context(), &adminpb.BackupAuthorityRequest{}))(t)
	must(c.Trust().BackupAuthority(t.Context(), &adminpb.BackupAuthorityRequest{Written: b.GetHash()}))(t)
	return b.GetFile()
}

func backUpCluster(t *testing.T, c *meshtest.Cluster) *backup.Archive {
	t.Helper()
	stream := must(adminrpc.NewBackupsClient(c.Admin()).BackupCluster(t.Context(), &adminpb.BackupClusterRequest{}))(t)
	var plain []byte
	for part, err := stream.Recv(); !errors.Is(err, io.EOF); part, err = stream.Recv() {
		plain = append(plain, must(part, err)(t).GetData()...)
	}
	return must(backup.Open("backup", bytes.NewReader(must(backup.Encrypt(plain, "p", 1))(t)), "p"))(t)
}

// stored returns everything that the authority and the members store, and the authority's backups, by name.
func stored(t *testing.T, authority *meshtest.Cluster, members ...*meshtest.Cluster) map[string][]byte {
	t.Helper()
	files := map[string][]byte{"authority backup": backUpAuthority(t, authority)}
	archive := backUpCluster(t, authority)
	files["cluster backup: registry"] = archive.Registry
	for name, data := range archive.Files {
		files["cluster backup: "+name] = data
	}
	for _, c := range append(members, authority) {
		err := filepath.WalkDir(c.Dir(), func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.Type().IsRegular() {
				files[path], err = os.ReadFile(path)
			}
			if errors.Is(err, fs.ErrNotExist) { // a temporary file
				return nil
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// holding returns the names of the files that contain key: raw, as text, in a PEM block or in a recovery file.
func holding(t *testing.T, key *ecdsa.PrivateKey, files map[string][]byte, passphrase string) (names []string) {
	t.Helper()
	secret := must(key.Bytes())(t)
	for name, data := range files {
		has := bytes.Contains(data, secret) || bytes.Contains(data, []byte(hex.EncodeToString(secret))) ||
			bytes.Contains(data, []byte(base64.RawStdEncoding.EncodeToString(secret)))
		for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
			has = has || bytes.Contains(block.Bytes, secret)
		}
		if bytes.HasPrefix(data, []byte("# Recovery file")) {
			for _, root := range must(store.OpenRecovery(data, passphrase, meshtest.Federation))(t).Roots {
				has = has || key.Equal(root.Signer)
			}
		}
		if has {
			names = append(names, name)
		}
	}
	return names
}

// exported returns every version of the Transit key, which only the test's root token can make exportable.
func exported(t *testing.T, v *vaulttest.Server) (keys []*ecdsa.PrivateKey) {
	t.Helper()
	v.Write("transit/keys/root/config", map[string]any{"exportable": true})
	for _, text := range v.Read("transit/export/signing-key/root")["keys"].(map[string]any) {
		block, _ := pem.Decode([]byte(text.(string)))
		keys = append(keys, must(x509.ParseECPrivateKey(block.Bytes))(t))
	}
	return keys
}

func format(t *testing.T, c *meshtest.Cluster) string {
	t.Helper()
	return strings.TrimSpace(string(must(os.ReadFile(filepath.Join(c.Dir(), "format")))(t)))
}
