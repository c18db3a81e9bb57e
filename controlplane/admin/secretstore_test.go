package admin

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
)

func runState(t *testing.T) *world.Owner {
	state, ended := world.New(world.Config{}), make(chan error)
	go func() { ended <- state.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	return state
}

func TestSecretSurvivesARestartUntilItIsDeleted(t *testing.T) {
	dir, name := t.TempDir(), mesh.CredentialName{Namespace: "shop", Name: "web"}
	restart := func() (*Secrets, bool) {
		state := runState(t)
		secrets, err := OpenSecrets(dir, nil, state, slog.New(slog.DiscardHandler))
		if err == nil {
			err = secrets.Load(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		return secrets, state.Snapshot().Credentials.At(name) != nil
	}
	secrets, _ := restart()
	for _, want := range []bool{false, true} {
		if _, replaced, err := secrets.Keep(t.Context(), name, selfSigned(t)); err != nil || replaced != want {
			t.Fatalf("replaced: got %t, %v; want %t", replaced, err, want)
		}
	}
	secrets, loaded := restart()
	if known, err := secrets.Forget(t.Context(), name); !loaded || !known || err != nil {
		t.Fatalf("after a restart: loaded %t, deleted %t, %v", loaded, known, err)
	}
	if _, loaded := restart(); loaded {
		t.Error("a deleted secret is back after a restart")
	}
}

func selfSigned(t *testing.T) credential.Files {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: []string{"shop.example.com"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	certificate, errCertificate := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, errKey := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(errCertificate, errKey); err != nil {
		t.Fatal(err)
	}
	return credential.Files{
		Chain: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}),
	}
}
