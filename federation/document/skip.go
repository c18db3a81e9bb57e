package document

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/trust/rotation"
)

// Skip verifies a document that comes later than the one after prev, without those in between. That is possible only
// while the term, the authority and the state of the root CAs stay the same; otherwise the error is ErrGap.
//
// The signer of such a document could have signed the same content as the one after prev, so a skip gives nobody new
// powers. Only the hash link is missing, and with it the proof that prev is an ancestor.
//
// A skip could hide that one key has signed two histories. A peer that still has the member's version of the document sends its own
// copy, and a difference raises an alarm and stops skips. Without such a peer, the member checks only that no removed member has
// returned.
func Skip(prev *Sealed, wire *documentpb.Signed) (*Sealed, error) {
	s, err := open(wire)
	if err != nil {
		return nil, err
	}
	if err := skips(prev, s); err != nil {
		return nil, fmt.Errorf("federation document %s after %s: %w", s.Version, prev.Version, err)
	}
	return s, nil
}

func skips(prev, s *Sealed) error {
	if s.Federation != prev.Federation || s.Version.Seq <= prev.Version.Seq+1 {
		return follows(prev, s)
	}
	sameTerm := s.Version.Term == prev.Version.Term && s.termBegan == prev.termBegan && s.Authority().Name == prev.Authority().Name
	before, after := prev.Order(), s.Order()
	sameRoots := before.Epoch == after.Epoch && before.Phase() == after.Phase() && rotation.Follows(before, after) == nil
	if !sameTerm || !sameRoots {
		return ErrGap
	}
	if !s.signedIn(prev.Document) {
		return fmt.Errorf("it is not signed by the signing root CA of document %s", prev.Version)
	}
	return keepsRemovals(prev, s)
}

// keepsRemovals rejects a document that cannot descend from prev. An incarnation is the seq of the document that
// began it, so prev lists every incarnation up to its own seq that a later document can have.
func keepsRemovals(prev, s *Sealed) error {
	listed := make(map[uint64]*Member, len(prev.Members))
	for i := range prev.Members {
		listed[prev.Members[i].Incarnation] = &prev.Members[i]
	}
	for i := range s.Members {
		m := &s.Members[i]
		if old := listed[m.Incarnation]; m.Incarnation <= prev.Version.Seq && (old == nil || old.Name != m.Name) {
			return fmt.Errorf("it lists cluster %q, which was no longer a member in document %s", m.Name, prev.Version)
		}
	}
	return nil
}

// Intact is the check of [Stored] without decoding, for a document that is known to list these roots.
func Intact(wire *documentpb.Signed, roots []Root) bool {
	s := &Sealed{wire: wire}
	return slices.ContainsFunc(roots, func(r Root) bool { return s.signedBy(&r) })
}
