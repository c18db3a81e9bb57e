package document

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/peer/auditpb"
	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/trust/rotation"
)

// Notes are what a document names that travels beside documents.
type Notes struct {
	// Recovery is the SHA-256 of the sealed recovery file; zero: not known.
	Recovery [32]byte
	// Audit is the newest entry of the audit log.
	Audit Mark
}

// Mark names an entry of the audit log.
type Mark struct {
	Seq  uint64
	Hash [32]byte
}

// Noting gives s with other notes, for the document that is made of it next.
func (s *Sealed) Noting(n Notes) *Sealed {
	return s.changed(func(d *Document) { d.Notes = n })
}

// Forward gives s with a rotation that is not undone, for the document that is made of it next.
func (s *Sealed) Forward() *Sealed {
	return s.changed(func(d *Document) {
		if d.Rotation != nil {
			next := *d.Rotation
			next.ForwardOnly = true
			d.Rotation = &next
		}
	})
}

// changed is s, hash and signatures, above other content: a successor is made of it as of s.
func (s *Sealed) changed(change func(*Document)) *Sealed {
	d := *s.Document
	change(&d)
	return &Sealed{Document: &d, Hash: s.Hash, wire: s.wire}
}

// encode adds n to a document. What is not known is left out, as in documents from before there were notes.
func (n Notes) encode(to *documentpb.Document) {
	if n.Recovery != [32]byte{} {
		to.RecoveryHash = n.Recovery[:]
	}
	if n.Audit != (Mark{}) {
		to.AuditHead = &auditpb.AuditMark{Seq: n.Audit.Seq, Hash: n.Audit.Hash[:]}
	}
}

func decodeNotes(in *documentpb.Document) (n Notes, err error) {
	for _, hash := range [][]byte{in.RecoveryHash, in.AuditHead.GetHash()} {
		if len(hash) != 0 && len(hash) != sha256.Size {
			return n, fmt.Errorf("a hash has %d bytes, expected a SHA-256 hash", len(hash))
		}
	}
	copy(n.Recovery[:], in.RecoveryHash)
	n.Audit.Seq = in.AuditHead.GetSeq()
	copy(n.Audit.Hash[:], in.AuditHead.GetHash())
	return n, nil
}

// Change says in a few words what next has that prev, the document before it, has not.
func Change(prev, next *Document) string {
	for _, m := range next.Members {
		switch before, ok := prev.Member(m.Name); {
		case !ok:
			return fmt.Sprintf("cluster %s joined", m.Name)
		case m.Authority && !before.Authority:
			return fmt.Sprintf("cluster %s became the authority", m.Name)
		case m.IntermediateKey != before.IntermediateKey && prev.Order().Phase() == next.Order().Phase():
			return fmt.Sprintf("cluster %s rejoined with a new key", m.Name)
		case !slices.Equal(m.Namespaces, before.Namespaces) && next.Authority().Name == prev.Authority().Name:
			return fmt.Sprintf("the namespaces granted to cluster %s became %q", m.Name, m.Namespaces)
		}
	}
	for _, m := range prev.Members {
		if _, ok := next.Member(m.Name); !ok {
			return fmt.Sprintf("cluster %s left or was evicted", m.Name)
		}
	}
	if change := changeOfLinks(prev.Links, next.Links); change != "" {
		return change
	}
	switch was, is := prev.Order(), next.Order(); {
	case crossChanged(prev, next):
		return "the corporate certificate of a root CA changed"
	case was.Phase() != is.Phase() && is.Rotation == nil:
		return fmt.Sprintf("the root CA rotation ended with %s as the signing root", is.Signer())
	case was.Phase() != is.Phase():
		return fmt.Sprintf("the root CA rotation to %s reached phase %s", is.Rotation.To, is.Phase())
	case was.Phase() != rotation.Idle:
		return "the pause or deadline of the root CA rotation changed"
	case prev.Notes.Recovery != next.Notes.Recovery:
		return "the recovery file changed"
	}
	return "no significant change"
}

// Renote makes a document that changes nothing but its notes; see [Sealed.Noting].
func Renote(prev *Sealed, key Key, now time.Time) (*Sealed, error) {
	return sign(next(prev, now), []Key{key})
}
