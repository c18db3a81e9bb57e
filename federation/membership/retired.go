package membership

import (
	"crypto"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/rootkey"
)

const (
	// retiredPrefix begins the files with references to the external keys of retired root CAs.
	retiredPrefix = "retired-"
	// forgetRetiredAfter is how long such a key must fail to sign. One failure may be an outage of its store.
	forgetRetiredAfter = 24 * time.Hour
)

// retiredKeys are the external keys of root CAs that this cluster retired, until they have stopped signing.
type retiredKeys struct {
	mu   sync.Mutex // guards keys and each failingSince; never held during a signature
	keys map[string]*retiredKey
}

type retiredKey struct {
	crypto.Signer
	failingSince time.Time // zero if it signed at the last check
}

func (m *Membership) loadRetired() error {
	m.retired.keys = map[string]*retiredKey{}
	return eachKey(m.secrets, retiredPrefix, func(_ string, id [32]byte, key crypto.Signer) error {
		m.retired.keys[mesh.RootID(id).String()] = &retiredKey{Signer: m.rootKeys.Bind(key)}
		return nil
	})
}

// retire remembers an external key. One that no document has listed may still serve the next rotation.
func (m *Membership) retire(id mesh.RootID, key crypto.Signer) {
	wasRoot := slices.ContainsFunc(m.roster.Roots(), func(r document.Root) bool { return r.ID == id })
	if !wasRoot || rootkey.Location(key) == rootkey.Local {
		return
	}
	if err := m.secrets.WriteKey(retiredPrefix+id.String()+keySuffix, key); err != nil {
		m.log.Error("cannot store the reference to a retired root CA key", "root", id.String(), "err", err)
	}
	m.retired.mu.Lock()
	defer m.retired.mu.Unlock()
	m.retired.keys[id.String()] = &retiredKey{Signer: m.rootKeys.Bind(key)}
}

// RetiredKeyLocation returns where the key of a root CA that this cluster has retired remains, or "" if it was local.
func (m *Membership) RetiredKeyLocation(root string) string {
	m.mu.Lock() // the rotation's last document is visible before its keys are retired
	defer m.mu.Unlock()
	m.retired.mu.Lock()
	defer m.retired.mu.Unlock()
	if key := m.retired.keys[root]; key != nil {
		return rootkey.Location(key.Signer)
	}
	return ""
}

// checkRetiredKeys makes a test signature with each retired key, and warns of those that still sign.
func (m *Membership) checkRetiredKeys() []health.Check {
	m.retired.mu.Lock()
	keys := maps.Clone(m.retired.keys)
	m.retired.mu.Unlock()
	if d := m.roster.Current(); d != nil {
		for _, r := range d.Roots { // never advise disabling a key that a restore has put back into use
			delete(keys, r.ID.String())
		}
	}
	var signing []string // guarded by m.retired.mu
	var probes sync.WaitGroup
	for root, key := range keys {
		probes.Go(func() {
			err := rootkey.Health(key.Signer)
			m.retired.mu.Lock()
			defer m.retired.mu.Unlock()
			switch {
			case err == nil:
				key.failingSince = time.Time{}
				signing = append(signing, fmt.Sprintf("%s (root CA %s)", rootkey.Location(key.Signer), root))
			case key.failingSince.IsZero():
				key.failingSince = m.now()
			case m.now().Sub(key.failingSince) >= forgetRetiredAfter:
				if m.secrets.Remove(retiredPrefix+root+keySuffix) == nil { // otherwise the next check tries again
					delete(m.retired.keys, root)
				}
			}
		})
	}
	probes.Wait()
	if len(signing) == 0 {
		return nil
	}
	slices.Sort(signing)
	return []health.Check{{
		ID: "retired-root-key", Status: health.Warn, Message: "keys of retired root CAs can still sign: " + hint.Several(signing, 3),
		Hint: "disable them in the key store, and revoke any certificates that a corporate CA issued for them (docs/operations/root-key.md)",
	}}
}
