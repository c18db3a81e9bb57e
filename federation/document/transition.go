package document

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// Why the next document cannot be made, where a caller branches on it.
var (
	ErrMember  = errors.New("a cluster with this name is already a member")
	ErrBurnt   = errors.New("this name is reserved")
	ErrUnknown = errors.New("no member has this name")
)

// Codes of errors about whom something is done to.
const (
	CodeNoMember  = "not_a_member"
	CodeAuthority = "is_authority"
	CodeBurnt     = "burnt"
)

// Found makes the first document of a federation: its authority alone, which may export every namespace.
func Found(f mesh.FederationName, key Key, authority Member, now time.Time) (*Sealed, error) {
	authority.Authority, authority.Incarnation, authority.Namespaces = true, 1, []string{"*"}
	authority.Admitted = now.Unix()
	d := &Document{
		Federation: f, Version: Version{Term: 1, Seq: 1}, Roots: []Root{key.Root}, Members: []Member{authority},
		Issued: now.UTC().Truncate(time.Second), MinVersion: foundedWith,
	}
	return sign(d, []Key{key})
}

// next is a copy of prev as the document after it. Slices are copied: prev stays as it is. Names whose time is over are
// no longer burnt.
func next(prev *Sealed, now time.Time) *Document {
	d := *prev.Document
	d.Version.Seq++
	d.PrevHash = prev.Hash[:]
	d.Issued = now.UTC().Truncate(time.Second)
	d.Roots, d.Members, d.Burnt = slices.Clone(d.Roots), slices.Clone(d.Members), nil
	d.unburn(prev.Burnt, now)
	return &d
}

// unburn keeps the names that are still burnt.
func (d *Document) unburn(names []Burnt, now time.Time) {
	d.Burnt = slices.DeleteFunc(slices.Clone(names), func(b Burnt) bool { return b.ended(d.Roots, now) })
}

// Admit adds a member at the end. Its incarnation is the document's seq, which never comes back.
func Admit(prev *Sealed, key Key, m Member, now time.Time) (*Sealed, error) {
	if err := Admits(prev.Document, m.Name, now); err != nil {
		return nil, err
	}
	d := next(prev, now)
	m.Authority, m.Incarnation, m.Admitted = false, d.Version.Seq, now.Unix()
	m.take(m.IntermediateKey, d.Order())
	d.Members = append(d.Members, m)
	return sign(d, []Key{key})
}

// Admits says why a cluster of that name cannot be admitted after d.
func Admits(d *Document, name mesh.ClusterName, now time.Time) error {
	if err := name.Validate(); err != nil {
		return hint.Wrap(err, "choose a lower-case DNS label, for example west")
	}
	if _, ok := d.Member(name); ok {
		return hint.Wrapf(fmt.Errorf("admit cluster %q: %w", name, ErrMember),
			"choose another name, or remove the old cluster first: isthmus --cluster %s cluster leave; if that cluster lost its state, add --rejoin", name)
	}
	if _, ok := d.Link(name); ok {
		return hint.Wrapf(fmt.Errorf("admit cluster %q: a trust-domain link has that name", name), "choose another name, or remove the link first: isthmus federation link remove %s", name)
	}
	for _, b := range d.Burnt {
		if b.Name == name && !b.ended(d.Roots, now) {
			return hint.Wrap(hint.Code(fmt.Errorf("admit cluster %q: %w until %s", name, ErrBurnt, b.Until.Format(time.RFC3339)), CodeBurnt),
				"choose another name; certificates of the previous cluster with this name may still be valid")
		}
	}
	if len(d.Members) >= MaxMembers {
		return fmt.Errorf("admit cluster %q: the federation has %d members (limit %d)", name, len(d.Members), MaxMembers)
	}
	return nil
}

// Leave removes a member and burns its name until the given time, when its last intermediate has ended.
func Leave(prev *Sealed, key Key, name mesh.ClusterName, until, now time.Time) (*Sealed, error) {
	return remove(prev, key, Burnt{Name: name, Until: until}, now)
}

// Evict is Leave of a member that does not want to: everybody also ends what it has open.
func Evict(prev *Sealed, key Key, name mesh.ClusterName, until, now time.Time) (*Sealed, error) {
	return remove(prev, key, Burnt{Name: name, Until: until, Evicted: true}, now)
}

func remove(prev *Sealed, key Key, burnt Burnt, now time.Time) (*Sealed, error) {
	m, ok := prev.Member(burnt.Name)
	if !ok {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("remove cluster %q: %w", burnt.Name, ErrUnknown), CodeNoMember),
			"isthmus cluster list shows the members")
	}
	if m.Authority {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("remove cluster %q: it is the authority", burnt.Name), CodeAuthority),
			"a federation needs its authority cluster; first move the role to another member: isthmus trust authority transfer NAME")
	}
	d := next(prev, now)
	d.Members = slices.DeleteFunc(d.Members, func(m Member) bool { return m.Name == burnt.Name })
	if burnt.Until.After(now) {
		burnt.Until = burnt.Until.UTC().Truncate(time.Second)
		for _, r := range d.Roots {
			burnt.Roots = append(burnt.Roots, r.ID)
		}
		d.Burnt = append(d.Burnt, burnt)
	}
	return sign(d, []Key{key})
}

// Turn makes the next step of a rotation: order is what trust/rotation has made of the present one. The key is that of the
// root that signs so far; added is that of the root the rotation leads to, with its bridge, where it begins.
func Turn(prev *Sealed, key Key, order rotation.Order, added *Key, now time.Time) (*Sealed, error) {
	if err := rotation.Follows(prev.Order(), order); err != nil {
		return nil, fmt.Errorf("federation document after %s: %w", prev.Version, err)
	}
	d, keys := next(prev, now), []Key{key}
	known := d.Roots
	if added != nil {
		known, keys = append(known, added.Root), append(keys, *added)
	}
	d.Epoch, d.Rotation, d.Roots, d.MinVersion = order.Epoch, order.Rotation, nil, WireVersion
	if r := order.Rotation; r != nil && r.Forced && r.Phase == rotation.Retire {
		d.Closed = order.Epoch
	}
	for _, want := range order.Roots {
		i := slices.IndexFunc(known, func(r Root) bool { return r.ID == want.ID })
		if i < 0 {
			return nil, fmt.Errorf("federation document after %s: no certificate for root %s", prev.Version, want.ID)
		}
		root := known[i]
		for state, s := range states {
			if s == want.State {
				root.State = state
			}
		}
		d.Roots = append(d.Roots, root)
	}
	for i := range d.Roots {
		if _, ok := d.before(d.Roots[i]); !ok {
			d.Roots[i].Bridge = nil
		}
	}
	d.turnKeys(prev.Order())
	d.unburn(d.Burnt, now)
	return sign(d, keys)
}
