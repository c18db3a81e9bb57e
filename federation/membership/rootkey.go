package membership

import (
	"crypto"
	"crypto/ecdsa"
	"fmt"
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rootkey"
)

// A root CA key may be in Vault or an HSM. Signing with it can then fail or take seconds, with m.mu held. So nothing that
// proxies need, and nothing in Open, signs with a root CA key or waits for m.mu.

// makeRoot makes a root CA for key, or for a new key in the configured store if key is nil.
func (m *Membership) makeRoot(f mesh.FederationName, key crypto.Signer, now time.Time) (*ca.Issuer, *document.Key, error) {
	if key == nil {
		var err error
		if key, err = m.rootKeys.Create(); err != nil {
			return nil, nil, err
		}
	}
	return newRoot(f, key, now)
}

// writeRootKey stores a root CA key, or the reference to it. Callers hold m.mu.
func (m *Membership) writeRootKey(name string, key crypto.Signer) error {
	if err := m.rootKeys.Keep(key); err != nil {
		return err
	}
	// A rotation can take the external key that an unfinished backup names as the next one. No key serves two rotations.
	if b := m.offered; b != nil && b.next != nil && name != nextRootFile && key.Public().(*ecdsa.PublicKey).Equal(b.next.Public()) {
		m.offered = nil
	}
	return m.secrets.WriteKey(name, key)
}

// bindRoots connects the stored references among roots to their key stores, without contacting those.
func (m *Membership) bindRoots(roots map[mesh.RootID]*ca.Issuer) error {
	for _, r := range roots {
		if err := m.rootKeys.Keep(r.Signer); err != nil {
			return err
		}
		r.Signer = m.rootKeys.Bind(r.Signer)
	}
	return nil
}

// reachRoots connects the references of a recovery file to this control plane's key stores, and tests that each can sign.
func (m *Membership) reachRoots(roots []*ca.Issuer) ([]*ca.Issuer, error) {
	var out []*ca.Issuer
	for _, r := range roots {
		key := m.rootKeys.Bind(r.Signer)
		if err := rootkey.Probe(key); err != nil {
			self, _ := m.Self()
			return nil, fmt.Errorf("cluster %q cannot act as the authority: %w", self, err)
		}
		out = append(out, &ca.Issuer{Certificate: r.Certificate, Signer: key})
	}
	return out, nil
}

// logRemovedKey reports the removal of a key file. Isthmus never deletes a key from an external store.
func (m *Membership) logRemovedKey(id mesh.RootID, key crypto.Signer) {
	switch location := rootkey.Location(key); {
	case location == rootkey.Local:
		m.log.Info("deleted a root CA key", "root", id.String())
	case m.IsAuthority():
		m.log.Warn("a root CA key is no longer used, and remains in its key store", "root", id.String(), "key", location,
			"hint", "disable or delete the key there")
	default:
		m.log.Warn("deleted the reference to a root CA key, which remains in its key store", "root", id.String(), "key", location,
			"hint", "revoke this cluster's access to the key, unless it may become the authority again")
	}
}

// RootKeyLocation returns where the key of a root CA is: "local", "vault:MOUNT/NAME:VERSION" or "command:ID". It returns
// "" if this cluster holds neither the key nor a reference to it.
func (m *Membership) RootKeyLocation(id mesh.RootID) string {
	if s := m.standing.Load(); s != nil && s.roots[id] != nil {
		return rootkey.Location(s.roots[id].Signer)
	}
	return ""
}

// CheckRootKeys reports whether the authority's external keys can sign, whether the key is where the configuration
// puts new ones, and whether retired keys still sign. It may make a test signature with each, and does not wait for m.mu.
func (m *Membership) CheckRootKeys() []health.Check {
	retired := make(chan []health.Check, 1)
	go func() { retired <- m.checkRetiredKeys() }()
	return append(m.checkCurrentKeys(), <-retired...)
}

func (m *Membership) checkCurrentKeys() []health.Check {
	a, d := m.Authority(), m.roster.Current()
	if a == nil || d == nil {
		return nil
	}
	roots := a.held(d)
	if len(roots) == 0 {
		return nil // see Suspended
	}
	failures := make([]error, len(roots))
	var probes sync.WaitGroup
	for i, r := range roots {
		probes.Go(func() { failures[i] = rootkey.Health(r.Signer) })
	}
	probes.Wait()
	check := health.Check{ID: "root-key", Status: health.Warn}
	for _, err := range failures {
		if err == nil {
			continue
		}
		check.Message = fmt.Sprintf("joins, evictions, intermediate CA renewals and rotations wait; traffic is not affected: %v", err)
		check.Hint = hint.Of(err)
		if hint.CodeOf(err) == rootkey.CodeNotConfigured {
			check.Status = health.Fail
		}
		return []health.Check{check}
	}
	switch location := rootkey.Location(roots[0].Signer); {
	case d.Rotation == nil && !m.rootKeys.AtTarget(roots[0].Signer):
		check.Message = fmt.Sprintf("the root CA key's location is %s, but the configured location is %s", location, m.rootKeys.Target())
		check.Hint = "move the key with a rotation: isthmus trust rotate"
	case location == rootkey.Local:
		return nil
	default:
		check.Status, check.Message = health.OK, fmt.Sprintf("root CA key %s can sign", location)
	}
	return []health.Check{check}
}
