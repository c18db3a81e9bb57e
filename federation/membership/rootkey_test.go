package membership_test

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rootkey"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/trust/store"
)

// memoryHSM is a rootkey.Store. If before is set, its error prevents a signature.
type memoryHSM struct {
	keys   map[string]*ecdsa.PrivateKey
	before func() error
}

func (h *memoryHSM) Create(context.Context) (string, crypto.PublicKey, error) {
	key, err := ca.NewKey()
	if err != nil {
		return "", nil, err
	}
	id := fmt.Sprint(len(h.keys) + 1)
	h.keys[id] = key
	return id, key.Public(), nil
}

func (h *memoryHSM) Sign(_ context.Context, id string, digest []byte) ([]byte, error) {
	if h.before != nil {
		if err := h.before(); err != nil {
			return nil, err
		}
	}
	return ecdsa.SignASN1(rand.Reader, h.keys[id], digest)
}

// stateSecrets is a store.Keeper, as the Secrets on Kubernetes are. It also records everything that was ever written.
type stateSecrets struct {
	files   map[string]map[string][]byte
	written [][]byte
}

func (s *stateSecrets) Files(folder string) (map[string][]byte, error) {
	return s.files[filepath.Base(folder)], nil
}

func (s *stateSecrets) Keep(folder, name string, data []byte) error {
	folder = filepath.Base(folder)
	if s.files[folder] == nil {
		s.files[folder] = map[string][]byte{}
	}
	s.files[folder][name], s.written = data, append(s.written, data)
	return nil
}

func (s *stateSecrets) Forget(folder, name string) error {
	delete(s.files[filepath.Base(folder)], name)
	return nil
}

// externalAuthority is a cluster on Kubernetes whose root CA keys are in an HSM.
type externalAuthority struct {
	*membership.Membership
	hsm     *memoryHSM
	secrets *stateSecrets
}

// elect opens the state as a new leader does, with an empty directory.
func (e *externalAuthority) elect(t *testing.T) {
	t.Helper()
	keys := rootkey.New(rootkey.Config{Stores: map[string]rootkey.Store{rootkey.Command: e.hsm}, Target: "command:"})
	var err error
	if e.Membership, err = membership.Open(membership.Config{Dir: t.TempDir(), Keeper: e.secrets, RootKeys: keys}); err != nil {
		t.Fatal(err)
	}
}

func foundExternally(t *testing.T) (e *externalAuthority, passphrase string) {
	t.Helper()
	e = &externalAuthority{
		hsm: &memoryHSM{keys: map[string]*ecdsa.PrivateKey{}}, secrets: &stateSecrets{files: map[string]map[string][]byte{}},
	}
	e.elect(t)
	founded, err := e.Found(membership.FoundRequest{Cluster: "east", Federation: "mesh.test", Gateways: []string{"192.0.2.1:15443"}})
	if err != nil {
		t.Fatal(err)
	}
	return e, founded.Passphrase
}

func TestSecretsHoldOnlyReferencesToExternalKeys(t *testing.T) {
	e, passphrase := foundExternally(t)
	backup, err := e.Authority().Backup()
	if err == nil {
		err = e.Authority().PutAway(backup.Hash)
	}
	if err != nil {
		t.Fatal(err)
	}
	e.elect(t)
	if r, err := e.Authority().Rotate(rotation.Rotation{}); err != nil || r.To != backup.Next || e.RootKeyLocation(r.To) != "command:2" {
		t.Fatalf("rotation %+v, error %v; want one to the backup's next root CA", r, err)
	}
	references := 0
	for _, data := range append(e.secrets.written, backup.File) {
		if recovery, err := store.OpenRecovery(data, passphrase, "mesh.test"); err == nil {
			for _, root := range recovery.Roots {
				if references++; !strings.HasPrefix(rootkey.Location(root.Signer), "command:") {
					t.Errorf("a recovery file holds a %T", root.Signer)
				}
			}
		}
		for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
			data = append(bytes.Clone(data), block.Bytes...)
		}
		for id, key := range e.hsm.keys {
			if secret, _ := key.Bytes(); bytes.Contains(data, secret) {
				t.Errorf("key %s was written to a Secret", id)
			}
		}
	}
	if references < 5 {
		t.Errorf("found %d references in recovery files, want at least 5", references)
	}
}

func TestRotationInvalidatesAnUnfinishedBackupOfItsKey(t *testing.T) {
	e, _ := foundExternally(t)
	backup, err := e.Authority().Backup()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.Authority().Rotate(rotation.Rotation{}); err != nil {
		t.Fatal(err)
	}
	if err := e.Authority().PutAway(backup.Hash); err == nil {
		t.Error("the key of the running rotation was prepared for the next one")
	}
}

func TestProxiesNeedNeitherTheKeyStoreNorItsLock(t *testing.T) {
	e, _ := foundExternally(t)
	signing, release, done := make(chan struct{}), make(chan struct{}), make(chan error)
	e.hsm.before = func() error {
		signing <- struct{}{}
		<-release
		return errors.New("sealed")
	}
	e.elect(t)
	go func() { _, err := e.Authority().Renew(t.Context(), "east", e.Issuer().Signer.Public()); done <- err }()
	<-signing
	if _, err := e.Certificate(mesh.PathControlPlane); e.WorkloadCA() == nil || e.Proxies() == nil || e.Trust() == nil || err != nil {
		t.Errorf("cannot serve proxies during a signature: %v", err)
	}
	close(release)
	if err := <-done; err == nil {
		t.Error("the renewal succeeded without a signature")
	}
	if checks := e.CheckRootKeys(); len(checks) != 1 || !strings.Contains(checks[0].Message, "sealed") {
		t.Errorf("checks %+v, want the store's error", checks)
	}
}
