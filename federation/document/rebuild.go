package document

import (
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// maxLostKeys is how many keys a document lists for one member.
const maxLostKeys = 8

// lostKey records a member's previous intermediate CA. Trust anchors constrain names, not keys, so proxies accept it until
// it expires or its root CAs are retired. The record lasts until it expires, because connections outlive the root CAs.
type lostKey struct {
	Burnt
	// keys are the hashes of the keys whose connections close when the root CAs are retired, newest first.
	keys [][32]byte
}

// Rebuild is Rejoin for a member that has lost its state. The member gets a new incarnation, because its catalogue
// versions start again, and chooses again whether it delegates to SPIRE. The document records that the lost key stays
// valid for proxies until the given time; see [Document.LostKeys].
func Rebuild(prev *Sealed, key Key, m Member, until, now time.Time) (*Sealed, error) {
	d, err := rejoined(prev, m, now)
	if err != nil {
		return nil, err
	}
	member, _ := d.Member(m.Name)
	member.Incarnation, member.Delegates = d.Version.Seq, m.Delegates
	before, _ := prev.Member(m.Name)
	d.loseKeys(m.Name, until, before.NextKey, before.IntermediateKey)
	return sign(d, []Key{key})
}

// Retiring returns s with a member among the [Document.LostKeys], for the document that is made of it next. The member
// still has its state, so its connections stay open.
func (s *Sealed) Retiring(c mesh.ClusterName, until time.Time) *Sealed {
	return s.changed(func(d *Document) { d.loseKeys(c, until) })
}

// loseKeys replaces a member's record with one that lasts at least as long, and has its keys too.
func (d *Document) loseKeys(c mesh.ClusterName, until time.Time, keys ...[32]byte) {
	lost := lostKey{Burnt: Burnt{Name: c, Until: until.UTC().Truncate(time.Second)}}
	for _, r := range d.Roots {
		if o := d.Order(); r.ID == o.Signer() || !o.Unsigned() { // a root that has signed nothing has not certified the key
			lost.Roots = append(lost.Roots, r.ID)
		}
	}
	var others []lostKey
	for _, l := range d.lostKeys {
		if l.Name == c {
			keys = append(keys, l.keys...)
		} else {
			others = append(others, l)
		}
	}
	keys = slices.DeleteFunc(slices.Compact(keys), func(k [32]byte) bool { return k == [32]byte{} })
	lost.keys = keys[:min(len(keys), maxLostKeys)]
	d.lostKeys = append(others, lost)
}

// LostKeys returns the records of the members whose previous intermediate CA key proxies still accept.
func (d *Document) LostKeys(now time.Time) (out []Burnt) {
	for _, l := range d.currentLostKeys(now) {
		if !l.ended(d.Roots, now) {
			out = append(out, l.Burnt)
		}
	}
	return out
}

// currentLostKeys omits the records that have expired, and those of former members.
func (d *Document) currentLostKeys(now time.Time) []lostKey {
	return slices.DeleteFunc(slices.Clone(d.lostKeys), func(l lostKey) bool {
		_, member := d.Member(l.Name)
		return !member || !l.Until.After(now)
	})
}

// addLostKeys sets the fields of t that follow from lost keys.
func (d *Document) addLostKeys(t *mesh.Trust) {
	for _, l := range d.currentLostKeys(d.Issued) {
		if self, _ := d.Member(l.Name); l.Name == t.Self && len(l.keys) > 0 {
			t.Rebuilt = self.Incarnation
		}
		if !l.ended(d.Roots, d.Issued) {
			continue
		}
		for _, key := range l.keys {
			t.Replaced = append(t.Replaced, mesh.Issuer{TrustDomain: mesh.TrustDomainOf(l.Name, d.Federation), Name: ca.IntermediateName(key)})
		}
	}
}

func (d *Document) encodeLostKeys() (out []*documentpb.BurntName) {
	for _, l := range d.currentLostKeys(d.Issued) {
		w := &documentpb.BurntName{Name: string(l.Name), UntilUnix: l.Until.Unix()}
		for _, r := range l.Roots {
			w.Roots = append(w.Roots, r[:])
		}
		for _, key := range l.keys {
			w.Keys = append(w.Keys, key[:])
		}
		out = append(out, w)
	}
	return out
}

func decodeLostKeys(in []*documentpb.BurntName) (out []lostKey, err error) {
	if len(in) > MaxMembers {
		return nil, fmt.Errorf("%d lost keys (limit %d)", len(in), MaxMembers)
	}
	for _, w := range in {
		l, err := decodeLostKey(w)
		if err != nil {
			return nil, fmt.Errorf("lost key of %.70q: %w", w.GetName(), err)
		}
		out = append(out, l)
	}
	return out, nil
}

func decodeLostKey(w *documentpb.BurntName) (l lostKey, err error) {
	if len(w.GetKeys()) > maxLostKeys {
		return l, fmt.Errorf("%d keys (limit %d)", len(w.GetKeys()), maxLostKeys)
	}
	for _, key := range w.GetKeys() {
		if len(key) != len([32]byte{}) {
			return l, fmt.Errorf("the hash of a key has %d bytes", len(key))
		}
		l.keys = append(l.keys, [32]byte(key))
	}
	l.Burnt, err = decodeBurnt(w)
	return l, err
}
