// Package machines enrolls machines outside Kubernetes, and registers their workloads.
//
// An administrator creates a token for a role, a namespace and a service account (admin.go). A machine exchanges the
// token for the right to register proxies with that identity (enrollment.go). From then on it authenticates with a secret that it
// generated, and it recognizes the control plane by a key whose hash was in the token. Neither depends on the federation's CAs, so
// a machine that was off for months, or missed a root CA rotation, returns without help.
//
// A machine may replace only its own WorkloadEntries, or adopt a user's entry with the same name, address and service account.
// Entries and certificates contain the enrollment's UID, so a revoked proxy cannot renew even if a new machine takes the name.
//
// On the control plane's machine, processes that can open the admin socket need no token. The east-west gateway faces other networks,
// so it has its own user, and a socket that registers only such gateways. An ingress gateway always needs a token, because it
// receives TLS keys.
package machines

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/quota"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

const (
	directory = "machines"
	stateFile = "machines.json"
	keyFile   = "server-key.pem"
	// uidPrefix distinguishes the UIDs of enrollments from those of pods.
	uidPrefix = quota.EnrollmentPrefix
)

// Store holds the tokens, the machines and the key that the control plane presents to them.
type Store struct {
	dir     *store.Dir
	current atomic.Pointer[state]
	changed bell.Bell

	mu     sync.Mutex  // serializes writes, and guards server
	server *tls.Config // nil until the key is first needed
}

// Open opens the store below a control plane's data directory.
func Open(dataDir string, keeper store.Keeper) (*Store, error) {
	dir, err := store.OpenKept(filepath.Join(dataDir, directory), keeper)
	if err != nil {
		return nil, err
	}
	stored := &state{}
	raw, err := dir.Read(stateFile)
	if err == nil {
		err = json.Unmarshal(raw, stored)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, hint.Wrap(fmt.Errorf("read the enrolled machines from %s: %w", dir.Path(stateFile), err),
			"restore the file from a backup, or delete it and enroll the machines again")
	}
	s := &Store{dir: dir}
	stored.index()
	s.current.Store(stored)
	return s, nil
}

// Revoked reports whether a proxy's UID is that of an enrollment that no longer exists.
func (s *Store) Revoked(uid string) bool {
	return strings.HasPrefix(uid, uidPrefix) && !s.current.Load().uids[uid]
}

// update stores the state as change leaves it. After an error, nothing has changed.
func (s *Store) update(now time.Time, change func(*state) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.current.Load().clone(now)
	if err := change(next); err != nil {
		return err
	}
	raw, err := json.Marshal(next)
	if err != nil {
		return fmt.Errorf("encode the enrolled machines: %w", err)
	}
	if err := s.dir.Write(stateFile, raw); err != nil {
		return err
	}
	next.index()
	s.current.Store(next)
	s.changed.Ring()
	return nil
}

// ServerTLS returns the TLS configuration for machines, and creates its key at first use. It requests no client certificate, so
// such a connection can never pass for a proxy's.
func (s *Store) ServerTLS() (*tls.Config, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.server != nil {
		return s.server, nil
	}
	key, err := s.key()
	if err != nil {
		return nil, err
	}
	s.server, err = serverTLS(key)
	return s.server, err
}

func serverTLS(key crypto.Signer) (*tls.Config, error) {
	template := &x509.Certificate{} // machines verify only the key
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the certificate for machines: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("create the certificate for machines: %w", err)
	}
	server := anchor.Base()
	server.NextProtos, server.Certificates = []string{"h2"}, []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}}
	return server, nil
}

func (s *Store) key() (crypto.Signer, error) {
	key, err := s.dir.ReadKey(keyFile)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	if key, err = ca.NewKey(); err != nil {
		return nil, err
	}
	return key, s.dir.WriteKey(keyFile, key)
}

// serverKey returns the hash by which machines recognize this control plane.
func (s *Store) serverKey() ([]byte, error) {
	server, err := s.ServerTLS()
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(server.Certificates[0].Leaf.RawSubjectPublicKeyInfo)
	return sum[:], nil
}
