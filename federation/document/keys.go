package document

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// A forced rotation gives intermediates other keys, for who has copied the old root's key may have copied theirs. Until the old
// root goes the document names two of a member, and verifiers take both; the new root certifies the next one alone. With the old
// root the old key goes, and who has no next one has none: it joins again.

// Keys are the hashes of the intermediate keys that each member may show.
func (d *Document) Keys() map[mesh.TrustDomain][][32]byte {
	out := map[mesh.TrustDomain][][32]byte{}
	for _, m := range d.Members {
		out[mesh.TrustDomainOf(m.Name, d.Federation)] = [][32]byte{m.IntermediateKey, m.NextKey}
	}
	return out
}

// Certified is the hash of the one key of a member that is certified now; zero: it has none.
func (d *Document) Certified(m *Member) [32]byte { return *d.certified(m) }

func (d *Document) certified(m *Member) *[32]byte {
	if o := d.Order(); o.Rekeys() && !o.Unsigned() {
		return &m.NextKey
	}
	return &m.IntermediateKey
}

// Rekeying gives s with next keys, for the document that is made of it next. A key that is new already stays.
func (s *Sealed) Rekeying(keys map[mesh.ClusterName][32]byte) *Sealed {
	return s.changed(func(d *Document) {
		d.Members = slices.Clone(d.Members)
		for i := range d.Members {
			if m := &d.Members[i]; m.NextKey == [32]byte{} {
				m.NextKey = keys[m.Name]
			}
		}
	})
}

// take gives m a key that was made just now, so that a rotation under way does not replace it.
func (m *Member) take(key [32]byte, o rotation.Order) {
	m.IntermediateKey, m.NextKey = key, [32]byte{}
	if o.Rekeys() {
		m.NextKey = key
	}
}

// Giving gives s with another certified key for a member, for the document that is made of it next.
func (s *Sealed) Giving(c mesh.ClusterName, key [32]byte) *Sealed {
	return s.changed(func(d *Document) {
		d.Members = slices.Clone(d.Members)
		if m, ok := d.Member(c); ok {
			*d.certified(m) = key
		}
	})
}

// turnKeys ends what a forced rotation does to keys: with the old root the old keys go, and if it is undone the next ones.
func (d *Document) turnKeys(before rotation.Order) {
	if !before.Rekeys() || d.Order().Rekeys() {
		return
	}
	for i := range d.Members {
		m := &d.Members[i]
		if d.Rotation != nil {
			m.IntermediateKey = m.NextKey
		}
		m.NextKey = [32]byte{}
	}
}

func (d *Document) checkKeys() error {
	for _, m := range d.Members {
		if m.NextKey != [32]byte{} && !d.Order().Rekeys() {
			return fmt.Errorf("member %q has a next intermediate CA key outside a forced rotation", m.Name)
		}
	}
	return nil
}
