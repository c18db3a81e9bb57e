package membership

import (
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rootkey"
)

// inheritedRootFile has the ID of the next root CA, whose key came with a transfer, followed by the name of the cluster
// that sent it. No document of that cluster's term lists this root CA.
const inheritedRootFile = "inherited-root"

// forcesRotation is the detail of an eviction's audit entry that says that the eviction includes a forced rotation.
const forcesRotation = "forcesRotation"

// rootKeyHolders returns, for each cluster that has had the key of a root CA of d, when the last such root CA expires.
func (m *Membership) rootKeyHolders(d *document.Sealed) map[mesh.ClusterName]time.Time {
	held := m.roster.RootsHeld()
	inherited, _ := m.secrets.Read(inheritedRootFile) // most clusters have none
	if size := len(mesh.RootID{}); len(inherited) > size {
		sender := mesh.ClusterName(inherited[size:])
		held[sender] = append(held[sender], mesh.RootID(inherited[:size]))
	}
	until := map[mesh.ClusterName]time.Time{}
	for c, ids := range held {
		for _, root := range d.Roots {
			if slices.Contains(ids, root.ID) && root.Certificate.NotAfter.After(until[c]) {
				until[c] = root.Certificate.NotAfter
			}
		}
	}
	return until
}

// FormerAuthorities returns the clusters, other than the authority, that have had the key of a root CA that is still trusted.
func (m *Membership) FormerAuthorities() (out []mesh.ClusterName) {
	d := m.roster.Current()
	if d == nil {
		return nil
	}
	for c := range m.rootKeyHolders(d) {
		if c != d.Authority().Name {
			out = append(out, c)
		}
	}
	return out
}

// Exposure is a CA key that proxies accept although its cluster has lost it or was evicted. Only a root CA rotation ends that.
type Exposure struct {
	Cluster mesh.ClusterName
	// Root is set for the key of a root CA, which the cluster had as the authority. Otherwise it is its intermediate CA's key.
	Root bool
	// Forced is set if a user has asked for a forced rotation, by evicting the cluster.
	Forced bool
	// Since is zero if it is not known.
	Since time.Time
}

// String describes the exposure to a user.
func (e Exposure) String() string {
	if e.Root {
		return fmt.Sprintf("evicted cluster %s was the authority and had the root CA key, with which it can issue any identity", e.Cluster)
	}
	return fmt.Sprintf("proxies still accept the CA key that cluster %s had before it rejoined", e.Cluster)
}

// Exposed returns the most urgent exposure, or nil. It follows from the federation documents and the audit log, so a
// restarted control plane and a new authority find the same one.
func (m *Membership) Exposed(log func() []audit.Entry) (out *Exposure) {
	d := m.roster.Current()
	if d == nil {
		return nil
	}
	if lost := d.LostKeys(m.now()); len(lost) > 0 {
		out = &Exposure{Cluster: lost[0].Name, Since: lost[0].Until.Add(-ca.IntermediateLife)}
	}
	if !slices.ContainsFunc(d.Burnt, func(b document.Burnt) bool { return b.Evicted }) {
		return out
	}
	holders := m.rootKeyHolders(d)
	for _, b := range d.Burnt {
		if _, held := holders[b.Name]; !held || !b.Evicted {
			continue
		}
		out = &Exposure{Cluster: b.Name, Root: true}
		for _, e := range log() {
			if e.Action == audit.Evicted && e.Object == string(b.Name) {
				out.Since, out.Forced = e.Time, e.Detail[forcesRotation] != ""
			}
		}
		if out.Forced {
			break
		}
	}
	return out
}

// CheckKeyStays returns an error if a rotation would put the root CA key in another place than the one that it is in.
func (a *Authority) CheckKeyStays() error {
	d := a.m.roster.Current()
	if d == nil {
		return Alone()
	}
	key, err := a.key(d.Document)
	if err != nil || a.m.rootKeys.AtTarget(key.Signer) {
		return err
	}
	err = fmt.Errorf("a rotation would move the root CA key from %s to %s", rootkey.Location(key.Signer), a.m.rootKeys.Target())
	return hint.Wrap(err, "correct the configured location, or move the key: isthmus trust rotate")
}
