package rootkey_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/rootkey"
)

// memory is a store with one key.
type memory struct {
	key              *ecdsa.PrivateKey
	id               string
	sign             func(ctx context.Context, digest []byte) ([]byte, error) // nil: correctly
	created, signing atomic.Int32
}

func generate(t *testing.T, curve elliptic.Curve) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(curve, rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func (m *memory) Create(context.Context) (string, crypto.PublicKey, error) {
	m.created.Add(1)
	return m.id, m.key.Public(), nil
}

func (m *memory) Sign(ctx context.Context, _ string, digest []byte) ([]byte, error) {
	m.signing.Add(1)
	if m.sign != nil {
		return m.sign(ctx, digest)
	}
	return ecdsa.SignASN1(rand.Reader, m.key, digest)
}

func (m *memory) keys() *rootkey.Keys {
	return rootkey.New(rootkey.Config{Stores: map[string]rootkey.Store{rootkey.Command: m}, Target: "command:"})
}

// reference is what trust/store reads from a file.
type reference struct {
	crypto.Signer
	location string
}

func (r reference) Reference() string { return r.location }

func TestSignaturesAreVerified(t *testing.T) {
	key, other, digest := generate(t, elliptic.P256()), generate(t, elliptic.P256()), sha256.Sum256([]byte("document"))
	rehashed := sha256.Sum256(digest[:])
	der := func(key *ecdsa.PrivateKey, digest [32]byte) []byte {
		signature, _ := ecdsa.SignASN1(rand.Reader, key, digest[:])
		return signature
	}
	r, s, _ := ecdsa.Sign(rand.Reader, key, digest[:])
	for _, c := range []struct {
		why       string
		signature []byte
		valid     bool
	}{
		{"DER", der(key, digest), true},
		{"r and s", append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...), true},
		{"another key", der(other, digest), false},
		{"the digest was hashed again", der(key, rehashed), false},
		{"64 zero bytes", make([]byte, 64), false},
		{"no output", nil, false},
	} {
		store := &memory{sign: func(context.Context, []byte) ([]byte, error) { return c.signature, nil }}
		got, err := store.keys().Bind(reference{key, "command:a"}).Sign(nil, digest[:], crypto.SHA256)
		if c.valid && !ecdsa.VerifyASN1(&key.PublicKey, digest[:], got) || !c.valid && hint.CodeOf(err) != rootkey.CodeUnavailable {
			t.Errorf("%s: signature %x, error %v", c.why, got, err)
		}
	}
}

func TestInvalidReferencesReachNoStore(t *testing.T) {
	store := &memory{key: generate(t, elliptic.P256())}
	for location, code := range map[string]string{
		"vault:transit/root:1": rootkey.CodeNotConfigured, "future:a": rootkey.CodeNotConfigured,
		"command:": rootkey.CodeUnavailable, "command:--help": rootkey.CodeUnavailable, "command:a b": rootkey.CodeUnavailable,
		"command:$HOME": rootkey.CodeUnavailable, "command:a/../b": rootkey.CodeUnavailable, "command:a\n": rootkey.CodeUnavailable,
	} {
		if err := rootkey.Probe(store.keys().Bind(reference{store.key, location})); hint.CodeOf(err) != code || store.signing.Load() != 0 {
			t.Errorf("%q: error %v after %d requests, want code %s and no request", location, err, store.signing.Load(), code)
		}
	}
	if err := rootkey.Probe(store.keys().Bind(reference{store.key, "command:arn:aws:kms:eu-west-1:1:key/a-b"})); err != nil {
		t.Errorf("an ARN: %v", err)
	}
}

func TestCreateReusesAKeyUntilItIsKept(t *testing.T) {
	store := &memory{key: generate(t, elliptic.P256()), id: "a"}
	keys := store.keys()
	first, _ := keys.Create()
	if second, err := keys.Create(); err != nil || second != first || store.created.Load() != 1 {
		t.Fatalf("a retry created key %d, error %v", store.created.Load(), err)
	}
	if err := keys.Keep(first); err != nil {
		t.Fatal(err)
	}
	store.key = generate(t, elliptic.P384())
	if _, err := keys.Create(); err == nil || !strings.Contains(err.Error(), "P-256") {
		t.Errorf("a P-384 key: %v", err)
	}
}

func TestCallersShareOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &memory{key: generate(t, elliptic.P256()), sign: func(ctx context.Context, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, errors.New("cancelled")
		}}
		key, began := store.keys().Bind(reference{store.key, "command:a"}), time.Now()
		if err := rootkey.Health(key); err == nil || time.Since(began) != 2*time.Second {
			t.Errorf("Health returned %v after %s", err, time.Since(began))
		}
		for range 100 {
			if err := rootkey.Probe(key); err == nil || !strings.Contains(err.Error(), "no response within 5s") {
				t.Fatalf("got %v, want a timeout", err)
			}
		}
		if took := time.Since(began); took != 7*time.Second {
			t.Errorf("100 callers waited until %s, want 7s", took)
		}
		store.sign = nil
		time.Sleep(10 * time.Second)
		for range 3 {
			if err := rootkey.Health(key); err != nil || store.signing.Load() != 3 {
				t.Errorf("after the outage: error %v and %d requests, want 3", err, store.signing.Load())
			}
		}
	})
}

func TestOptions(t *testing.T) {
	for _, c := range []struct {
		change func(*rootkey.Options)
		want   string // the target, or a part of the error
	}{
		{func(*rootkey.Options) {}, "vault:a/b/root:"},
		{func(o *rootkey.Options) { *o = rootkey.Options{} }, "local"},
		{func(o *rootkey.Options) { o.Location = "local" }, "local"},
		{func(o *rootkey.Options) { o.Vault.TransitKeys, o.Vault.PKI = nil, "pki/issuer/a" }, "local"},
		{func(o *rootkey.Options) { *o = rootkey.Options{Command: "/signer"} }, "command:"},
		{func(o *rootkey.Options) { o.Command, o.Location = "/signer", "command" }, "command:"},
		{func(o *rootkey.Options) { o.Command = "/signer" }, "error: --vault-transit-key and --root-key-command are both set"},
		{func(o *rootkey.Options) { *o = rootkey.Options{Command: "signer"} }, "not an absolute path"},
		{func(o *rootkey.Options) { *o = rootkey.Options{Location: "vault"} }, "needs --vault-transit-key"},
		{func(o *rootkey.Options) { o.Location = "hsm" }, "expected local, vault or command"},
		{func(o *rootkey.Options) { o.Vault.Address = "" }, "need --vault-address"},
		{func(o *rootkey.Options) { o.Vault.Address = "vault.test:8200" }, "must be https://"},
		{func(o *rootkey.Options) { o.Vault.KubernetesRole = "isthmus" }, "exactly one of"},
		{func(o *rootkey.Options) { o.Vault.TransitKeys = []string{"root"} }, "expected MOUNT/NAME"},
		{func(o *rootkey.Options) { o.Vault.TransitKeys = []string{"a/../root"} }, "expected MOUNT/NAME"},
	} {
		o := rootkey.Options{Vault: rootkey.VaultOptions{Address: "https://vault.test", TokenFile: "/token", TransitKeys: []string{"a/b/root"}}}
		c.change(&o)
		if err := o.Validate(); err != nil && !strings.Contains("error: "+err.Error(), c.want) || err == nil && o.Target() != c.want {
			t.Errorf("%+v: error %v, want %q", o, err, c.want)
		}
	}
}
