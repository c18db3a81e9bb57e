package membership

import (
	"crypto"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

// Keys of roots are files root*.key; their certificates are in the document. Which root a key is of, the key says.
const rootPrefix, keySuffix = "root", ".key"

// rootKeyFile is the key of the root that a federation was founded with.
const rootKeyFile = rootPrefix + keySuffix

// rootFile is where the key of any other root is.
func rootFile(id mesh.RootID) string { return rootPrefix + "-" + id.String() + keySuffix }

// loadRoots reads the keys of the roots that a document lists.
func loadRoots(secrets *store.Dir, d *document.Sealed) (map[mesh.RootID]*ca.Issuer, error) {
	out := map[mesh.RootID]*ca.Issuer{}
	err := eachKey(secrets, rootPrefix, func(_ string, id [32]byte, key crypto.Signer) error {
		if r, ok := d.Root(id[:]); ok {
			out[id] = &ca.Issuer{Certificate: r.Certificate, Signer: key}
		}
		return nil
	})
	return out, err
}

// eachKey reads the keys whose files' names begin with prefix, and gives the hash of each.
func eachKey(secrets *store.Dir, prefix string, f func(name string, hash [32]byte, key crypto.Signer) error) error {
	names, err := secrets.List()
	if err != nil {
		return err
	}
	for _, name := range names {
		if !strings.HasPrefix(name, prefix) || !strings.HasSuffix(name, keySuffix) {
			continue
		}
		key, err := secrets.ReadKey(name)
		if err != nil {
			return err
		}
		hash, err := ca.KeyHash(key.Public())
		if err != nil {
			return fmt.Errorf("%s: %w", secrets.Path(name), err)
		}
		if err := f(name, hash, key); err != nil {
			return err
		}
	}
	return nil
}

// holdRoot takes a root over whose key is on disk already. Callers hold m.mu.
func (m *Membership) holdRoot(id mesh.RootID, root *ca.Issuer) {
	next := *m.standing.Load()
	next.roots = maps.Clone(next.roots)
	if next.roots == nil {
		next.roots = map[mesh.RootID]*ca.Issuer{}
	}
	next.roots[id] = root
	m.standing.Store(&next)
}

// destroyRoots removes the keys of all roots that the present document does not list: those that are retired, and those of
// an attempt that never got into a document. Where another cluster is the authority it removes all. Callers hold m.mu.
func (m *Membership) destroyRoots() error {
	d, s := m.roster.Current(), m.standing.Load()
	if d == nil || s == nil {
		return nil
	}
	authority := m.IsAuthority()
	listed := func(id mesh.RootID) bool { _, ok := d.Root(id[:]); return ok && authority }
	err := eachKey(m.secrets, rootPrefix, func(name string, id [32]byte, key crypto.Signer) error {
		if listed(id) {
			return nil
		}
		if authority {
			m.retire(id, key)
		}
		m.logRemovedKey(id, key)
		return m.secrets.Remove(name)
	})
	if slices.ContainsFunc(slices.Collect(maps.Keys(s.roots)), func(id mesh.RootID) bool { return !listed(id) }) {
		next := *s
		next.roots = maps.Clone(s.roots)
		maps.DeleteFunc(next.roots, func(id mesh.RootID, _ *ca.Issuer) bool { return !listed(id) })
		m.standing.Store(&next)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
