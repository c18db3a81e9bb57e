package membership

import (
	"encoding/json"
	"errors"
	"io/fs"
	"slices"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
)

const (
	// lostKeyFile holds a lostKey on a cluster that rejoined without its state. The federation document has the same
	// record, unless an earlier release is, or has since been, the authority.
	lostKeyFile = "lost-key.json"
	// rotationDueFile, on the authority, names the member after whose rejoin the root CA is to be rotated.
	rotationDueFile = "rotation-due"
)

// lostKey says how long proxies accept the key that this cluster has lost.
type lostKey struct {
	Root  mesh.RootID `json:"root"`
	Until time.Time   `json:"until"`
}

// recordLostKey writes lostKeyFile for a rejoin that ends in document d.
func (m *Membership) recordLostKey(d *document.Sealed) error {
	data, err := json.Marshal(lostKey{Root: d.Order().Signer(), Until: burntUntil(m.now())})
	if err != nil {
		return err
	}
	return m.secrets.Write(lostKeyFile, data)
}

// LostKeys returns the members that rejoined without their state, and whose previous key proxies still accept.
func (m *Membership) LostKeys() []mesh.ClusterName {
	s, d := m.standing.Load(), m.roster.Current()
	if s == nil || d == nil {
		return nil
	}
	members := d.LostKeys(m.now())
	var own lostKey
	if data, err := m.secrets.Read(lostKeyFile); err != nil || json.Unmarshal(data, &own) != nil {
		return members
	}
	if _, trusted := d.Root(own.Root[:]); trusted && m.now().Before(own.Until) && !slices.Contains(members, s.self) {
		members = append(members, s.self)
	}
	return members
}

// RotationDue returns the member whose rejoin token requested a root CA rotation that has not started yet, or "".
func (a *Authority) RotationDue() (mesh.ClusterName, error) {
	a.m.mu.Lock() // the rotation must not start between the file and the document of the rejoin
	defer a.m.mu.Unlock()
	name, err := a.m.secrets.Read(rotationDueFile)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return mesh.ClusterName(name), err
}

// RotationStarted records that the rotation of RotationDue has started.
func (a *Authority) RotationStarted() error { return a.m.secrets.Remove(rotationDueFile) }
