package membership

import (
	"fmt"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// inheritedRootFile has the ID of the next root CA, whose key came with a transfer, followed by the name of the cluster
// that sent it. No document of that cluster's term lists this root CA.
const inheritedRootFile = "inherited-root"

// signsUntil returns when the last root CA of d expires whose key a cluster has had; zero if there is none.
func (m *Membership) signsUntil(d *document.Sealed, c mesh.ClusterName) (until time.Time) {
	held := m.roster.RootsHeldBy(c)
	inherited, _ := m.secrets.Read(inheritedRootFile) // most clusters have none
	for _, root := range d.Roots {
		if (held[root.ID] || string(inherited) == string(root.ID[:])+string(c)) && root.Certificate.NotAfter.After(until) {
			until = root.Certificate.NotAfter
		}
	}
	return until
}

// RootExposed returns an error with a hint while a root CA is trusted whose key an evicted cluster has had.
func (m *Membership) RootExposed() error {
	d := m.roster.Current()
	if d == nil {
		return nil
	}
	for _, b := range d.Burnt {
		if b.Evicted && !m.signsUntil(d, b.Name).IsZero() {
			err := fmt.Errorf("evicted cluster %s was the authority and had the root CA key, with which it can issue any identity", b.Name)
			return hint.Wrapf(err, "revoke its access to the key store if the key is external, and run on cluster %s: "+
				"isthmus trust rotate --force --deadline 5m", d.Authority().Name)
		}
	}
	return nil
}
