package addresses

import (
	"context"
	"fmt"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Overridden is the result of [Service.Override].
type Overridden struct {
	// InUse are the member's addresses now.
	InUse []string
	// Unreachable is why the member does not respond at some of the given addresses, or nil.
	Unreachable error
}

// Override stores the addresses at which this cluster reaches another member. None removes the override. It also ends when
// the document lists other addresses for the member, or when it stops working and the member is found at a new address.
func (s *Service) Override(ctx context.Context, name mesh.ClusterName, addresses []string) (Overridden, error) {
	doc := s.table.document()
	if doc == nil {
		return Overridden{}, membership.Alone()
	}
	m, ok := doc.Member(name)
	if !ok {
		err := fmt.Errorf("cluster %.70q is not a member of %s, or is blocked here", name, doc.Federation)
		return Overridden{}, hint.Wrap(hint.Code(err, "not_a_member"), "list the members with: isthmus cluster list")
	}
	if name == doc.Self {
		err := hint.Code(fmt.Errorf("%q is this cluster", name), "usage")
		return Overridden{}, hint.Wrap(err, "omit --for to change this cluster's own addresses")
	}
	gateways, err := document.ParseGateways(addresses)
	if err != nil {
		return Overridden{}, hint.Code(err, "usage")
	}
	if err := s.check(ctx, name, gateways); err != nil {
		return Overridden{}, err
	}
	_, unreachable := s.responding(ctx, name, gateways)
	err = s.table.commit(func(all entries) {
		if len(gateways) > 0 {
			all[name] = entry{Source: override, Gateways: join(gateways), Replaces: listing(doc, m)}
		} else if all[name].Source == override {
			delete(all, name)
		}
	})
	out := Overridden{Unreachable: unreachable}
	if trust := s.table.Trust(); trust != nil {
		if m, ok := trust.Member(name); ok {
			out.InUse = Strings(m.Gateways)
		}
	}
	return out, err
}
