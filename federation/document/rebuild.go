package document

import (
	"fmt"
	"slices"
	"time"

	pb "isthmus.dev/isthmus/api/document"
	"isthmus.dev/isthmus/mesh"
)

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
	lost := Burnt{Name: m.Name, Until: until.UTC().Truncate(time.Second)}
	for _, r := range d.Roots {
		if o := d.Order(); r.ID == o.Signer() || !o.Unsigned() { // a root that has signed nothing has not certified the key
			lost.Roots = append(lost.Roots, r.ID)
		}
	}
	// This entry lasts at least as long as an earlier one of the same member.
	d.lostKeys = append(slices.DeleteFunc(slices.Clone(d.lostKeys), func(b Burnt) bool { return b.Name == m.Name }), lost)
	return sign(d, []Key{key})
}

// LostKeys returns the members whose lost intermediate CA key proxies still accept. Trust anchors constrain names, not
// keys, so that lasts until the key's certificate expires or its root CA is retired.
func (d *Document) LostKeys(now time.Time) (members []mesh.ClusterName) {
	for _, b := range d.validLostKeys(now) {
		members = append(members, b.Name)
	}
	return members
}

func (d *Document) validLostKeys(now time.Time) []Burnt {
	return slices.DeleteFunc(slices.Clone(d.lostKeys), func(b Burnt) bool {
		_, member := d.Member(b.Name)
		return !member || b.ended(d.Roots, now)
	})
}

// encodeLostKeys omits the entries that no longer apply.
func (d *Document) encodeLostKeys() (out []*pb.BurntName) {
	for _, b := range d.validLostKeys(d.Issued) {
		w := &pb.BurntName{Name: string(b.Name), UntilUnix: b.Until.Unix()}
		for _, r := range b.Roots {
			w.Roots = append(w.Roots, r[:])
		}
		out = append(out, w)
	}
	return out
}

func decodeLostKeys(in []*pb.BurntName) (out []Burnt, err error) {
	if len(in) > MaxMembers {
		return nil, fmt.Errorf("%d lost keys (limit %d)", len(in), MaxMembers)
	}
	for _, w := range in {
		b, err := decodeBurnt(w)
		if err != nil {
			return nil, fmt.Errorf("lost key of %.70q: %w", w.GetName(), err)
		}
		out = append(out, b)
	}
	return out, nil
}
