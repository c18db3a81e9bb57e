package membership

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

// A forced rotation gives the intermediate another key, in a file of its own beside the present one. Which of them is in use
// says the certificate, which is replaced as one file: a crash finds either the old pair or the new one. When the document has
// one key again, and it is in use, the other files go.

// intermediatePrefix begins the names of the files with keys of the intermediate.
const intermediatePrefix = "intermediate"

// nextKeyFile has the key that the intermediate gets under a root, so that no two rotations share one.
func nextKeyFile(to mesh.RootID) string { return intermediatePrefix + "-" + to.String() + keySuffix }

// loadIntermediate gives the intermediate with the key that belongs to its certificate, and the other keys. Its Chain is what
// the file has beside its own certificate.
func loadIntermediate(secrets *store.Dir) (*ca.Issuer, map[[32]byte]crypto.Signer, error) {
	certs, err := secrets.ReadCertificates(intermediateFile)
	if err != nil {
		return nil, nil, err
	}
	keys := map[[32]byte]crypto.Signer{}
	err = eachKey(secrets, intermediatePrefix, func(_ string, hash [32]byte, key crypto.Signer) error {
		keys[hash] = key
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	used, err := ca.KeyHash(certs[0].PublicKey)
	if err != nil {
		return nil, nil, err
	}
	key := keys[used]
	if key == nil {
		return nil, nil, fmt.Errorf("the key of %s is missing: it is neither in %s nor in another %s*%s", secrets.Path(intermediateFile), intermediateKeyFile, intermediatePrefix, keySuffix)
	}
	delete(keys, used)
	return &ca.Issuer{Certificate: certs[0], Chain: certs[1:], Signer: key}, keys, nil
}

// NextIntermediateKey is the hash of the key that the intermediate is to have next; zero unless a forced rotation asks for it. The
// key is on disk before anybody hears of it.
func (m *Membership) NextIntermediateKey() ([32]byte, error) {
	if d := m.roster.Current(); d == nil || !d.Order().AsksKeys() {
		return [32]byte{}, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nextKey()
}

// nextKey is NextIntermediateKey. Callers hold m.mu.
func (m *Membership) nextKey() ([32]byte, error) {
	s, d := m.standing.Load(), m.roster.Current()
	if s == nil || d == nil || !d.Order().AsksKeys() {
		return [32]byte{}, nil
	}
	if me, ok := d.Member(s.self); ok && me.NextKey != [32]byte{} {
		return me.NextKey, nil // it has joined since the rotation began
	}
	return m.keyUnder(d.Rotation.To)
}

// keyUnder makes the key that the intermediate is to have under a root, unless it is there. Callers hold m.mu.
func (m *Membership) keyUnder(root mesh.RootID) (hash [32]byte, err error) {
	name := nextKeyFile(root)
	key, err := m.secrets.ReadKey(name)
	if errors.Is(err, fs.ErrNotExist) {
		if key, err = ca.NewKey(); err == nil {
			err = m.secrets.WriteKey(name, key)
		}
	}
	if err != nil {
		return hash, err
	}
	if hash, err = ca.KeyHash(key.Public()); err != nil {
		return hash, err
	}
	if s := m.standing.Load(); s.spare[hash] == nil {
		m.standing.Store(s.keeping(hash, key))
	}
	return hash, nil
}

// keyed gives at with a key for this cluster that is certified and that it has. Who becomes the authority has nobody to join
// again with. Callers hold m.mu.
func (m *Membership) keyed(at *document.Sealed) (*document.Sealed, error) {
	s := m.standing.Load()
	used, err := ca.KeyHash(s.issuer.Signer.Public())
	if err != nil {
		return nil, err
	}
	me, ok := at.Member(s.self)
	if !ok || at.Certified(me) == used || s.spare[at.Certified(me)] != nil {
		return at, nil
	}
	key, err := m.keyUnder(at.Order().Signer())
	return at.Giving(s.self, key), err
}

// keeping is s with one more spare key.
func (s *standing) keeping(hash [32]byte, key crypto.Signer) *standing {
	next := *s
	if next.spare = maps.Clone(s.spare); next.spare == nil {
		next.spare = map[[32]byte]crypto.Signer{}
	}
	next.spare[hash] = key
	return &next
}

// using is s with another intermediate. A key that was in use is a spare one then: the document still has it.
func (s *standing) using(issuer *ca.Issuer) (*standing, error) {
	next := *s
	if issuer.Signer != s.issuer.Signer {
		old, err := ca.KeyHash(s.issuer.Signer.Public())
		if err != nil {
			return nil, err
		}
		next = *s.keeping(old, s.issuer.Signer)
		maps.DeleteFunc(next.spare, func(_ [32]byte, key crypto.Signer) bool { return key == issuer.Signer })
	}
	next.issuer, next.bridge = issuer, nil
	return &next, nil
}

// certified is the key that the authority certifies now, if this cluster has it; else the one in use, and the authority says
// what is wrong with that.
func (s *standing) certified(d *document.Sealed) crypto.Signer {
	if me, ok := d.Member(s.self); ok && s.spare[d.Certified(me)] != nil {
		return s.spare[d.Certified(me)]
	}
	return s.issuer.Signer
}

// endKeys destroys the keys that a forced rotation has replaced, or would have, when that is over for this cluster.
func (m *Membership) endKeys() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	s, d := m.standing.Load(), m.roster.Current()
	if s == nil || d == nil || len(s.spare) == 0 || d.Order().Rekeys() {
		return nil
	}
	used, err := ca.KeyHash(s.issuer.Signer.Public())
	if err != nil {
		return err
	}
	if me, ok := d.Member(s.self); !ok || me.IntermediateKey != used {
		return nil
	}
	if err := removeOthers(m.secrets, used); err != nil {
		return err
	}
	next := *s
	next.spare = nil
	m.standing.Store(&next)
	m.log.Info("deleted unused intermediate CA keys", "cluster", s.self)
	return nil
}

// removeOthers leaves one key of the intermediate.
func removeOthers(secrets *store.Dir, used [32]byte) error {
	return eachKey(secrets, intermediatePrefix, func(name string, hash [32]byte, _ crypto.Signer) error {
		if hash == used {
			return nil
		}
		return secrets.Remove(name)
	})
}

// beside is a certificate for a spare key, for the sake of its name and key alone: nobody vouches for it. Nil: the key is in use, or
// this cluster does not have it.
func (s *standing) beside(d *document.Sealed, hash [32]byte, now time.Time) (*x509.Certificate, error) {
	key := s.spare[hash]
	if key == nil {
		return nil, nil
	}
	by := &ca.Issuer{Certificate: &x509.Certificate{NotAfter: now.Add(ca.IntermediateLife)}, Signer: key}
	return newIntermediate(by, ca.Delegates(s.issuer.Certificate), mesh.TrustDomainOf(s.self, d.Federation), key.Public(), now)
}
