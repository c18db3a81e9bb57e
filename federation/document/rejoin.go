package document

import (
	"fmt"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Rejoin gives a member another key for its intermediate, because it cannot renew the certificate of the one it has. It keeps
// its place, its incarnation and its grants, and what m does not name: region and gateways.
func Rejoin(prev *Sealed, key Key, m Member, now time.Time) (*Sealed, error) {
	d, err := rejoined(prev, m, now)
	if err != nil {
		return nil, err
	}
	return sign(d, []Key{key})
}

// rejoined is the unsigned document of Rejoin.
func rejoined(prev *Sealed, m Member, now time.Time) (*Document, error) {
	if err := Rejoins(prev.Document, m.Name, now); err != nil {
		return nil, err
	}
	d := next(prev, now)
	member, _ := d.Member(m.Name)
	member.take(m.IntermediateKey, d.Order())
	if m.Region != "" {
		member.Region = m.Region
	}
	if len(m.Gateways)+len(m.Via) > 0 {
		member.Gateways, member.Via = m.Gateways, m.Via
	}
	return d, nil
}

// Rejoins says why no cluster of that name can come back after d.
func Rejoins(d *Document, name mesh.ClusterName, now time.Time) error {
	if m, ok := d.Member(name); ok {
		if m.Authority {
			return hint.Wrap(hint.Code(fmt.Errorf("cluster %q cannot rejoin: it is the authority and renews its own certificates", name), "is_authority"),
				"if that cluster lost its data, restore the authority on another member, and create the token there: isthmus --cluster MEMBER trust authority restore")
		}
		return nil
	}
	for _, b := range d.Burnt {
		if b.Name == name && !b.ended(d.Roots, now) {
			err := fmt.Errorf("cluster %q cannot rejoin: it left the federation or was evicted, and %w until %s", name, ErrBurnt, b.Until.Format(time.RFC3339))
			return hint.Code(hint.Wrap(err, "join it as a new cluster under another name: isthmus cluster token create OTHER-NAME"), "burnt")
		}
	}
	err := hint.Code(fmt.Errorf("cluster %q cannot rejoin: %w", name, ErrUnknown), "not_a_member")
	return hint.Wrapf(err, "list the members with isthmus cluster list; for a new cluster, omit --rejoin: isthmus cluster token create %s", name)
}
