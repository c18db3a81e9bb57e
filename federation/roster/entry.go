package roster

import (
	"bytes"
	"crypto/sha256"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// entry is what stays in memory of a retained document. The rest is read from its file when needed.
type entry struct {
	version    document.Version
	hash, prev [32]byte
	size       int // of the signed form, in bytes
	issued     time.Time
	era        *era
	// moved are the members whose gateways this document changed.
	moved []mesh.ClusterName
	// wire is nil except in the newest entries, and in those that are not stored.
	wire *documentpb.Signed
	// landmark is set if the file is in the landmarks folder.
	landmark bool
}

// era is what consecutive documents share while only members, links and notes change: the term, the authority and the
// state of the root CAs. Documents can be skipped only within an era.
type era struct {
	key       [32]byte // hash of those fields as they are encoded
	roots     []document.Root
	order     rotation.Order
	authority mesh.ClusterName
}

// follows reports whether e is the next document after prev.
func (e entry) follows(prev entry) bool { return e.prev == prev.hash }

// skipsFrom reports whether e is a later document of the era of prev, with others in between.
func (e entry) skipsFrom(prev entry) bool {
	return e.era.key == prev.era.key && e.version.Seq > prev.version.Seq+1
}

// Field numbers of pb.Document, and of pb.Member.
const (
	fieldFederation, fieldTerm, fieldSeq, fieldPrevHash, fieldRoots = 1, 2, 3, 4, 5
	fieldMembers, fieldIssued, fieldEpoch, fieldRotation            = 6, 8, 10, 11
	fieldTermBegan                                                  = 40

	fieldMemberName, fieldMemberAuthority = 1, 7
)

// field is one field of an encoded message.
type field struct {
	raw    []byte // with its tag
	number uint64 // the value of a varint
	bytes  []byte // the value of a length-delimited field
}

// fields iterates over an encoded message without copying it. It stops at the first malformed field.
func fields(message []byte) iter.Seq2[protowire.Number, field] {
	return func(yield func(protowire.Number, field) bool) {
		for len(message) > 0 {
			number, kind, size := protowire.ConsumeField(message)
			if size < 0 {
				return
			}
			f := field{raw: message[:size]}
			_, _, tag := protowire.ConsumeTag(f.raw)
			switch kind {
			case protowire.VarintType:
				f.number, _ = protowire.ConsumeVarint(f.raw[tag:])
			case protowire.BytesType:
				f.bytes, _ = protowire.ConsumeBytes(f.raw[tag:])
			}
			if message = message[size:]; !yield(number, f) {
				return
			}
		}
	}
}

// outline reads the entry of a document without decoding its members. It verifies nothing, and the era has only its key.
func outline(wire *documentpb.Signed) entry {
	e := entry{hash: sha256.Sum256(wire.GetPayload()), size: proto.Size(wire), wire: wire}
	key := sha256.New()
	for number, f := range fields(wire.GetPayload()) {
		switch number {
		case fieldTerm:
			e.version.Term = f.number
			key.Write(f.raw)
		case fieldSeq:
			e.version.Seq = f.number
		case fieldPrevHash:
			copy(e.prev[:], f.bytes)
		case fieldIssued:
			e.issued = time.Unix(int64(f.number), 0).UTC()
		case fieldFederation, fieldRoots, fieldEpoch, fieldRotation, fieldTermBegan:
			key.Write(f.raw)
		case fieldMembers:
			key.Write(authorityName(f.bytes))
		}
	}
	e.era = &era{key: [32]byte(key.Sum(nil))}
	return e
}

// authorityName returns the name field of an encoded member, or nil unless it is the authority.
func authorityName(member []byte) (name []byte) {
	authority := false
	for number, f := range fields(member) {
		switch number {
		case fieldMemberName:
			name = f.raw
		case fieldMemberAuthority:
			authority = f.number != 0
		}
	}
	if !authority {
		return nil
	}
	return name
}

// describe completes the outline of a verified document. prev is the entry before it, if any. s is the decoded
// document, and is needed only if the era differs from that of prev.
func (e entry) describe(prev *entry, s *document.Sealed) entry {
	if prev != nil && prev.era.key == e.era.key {
		e.era = prev.era
	} else {
		e.era = &era{key: e.era.key, roots: s.Roots, order: s.Order(), authority: s.Authority().Name}
	}
	if prev != nil && prev.wire != nil && e.follows(*prev) {
		e.moved = moves(prev.wire.GetPayload(), e.wire.GetPayload())
	}
	return e
}

// entriesOf describes verified documents, oldest first.
func entriesOf(docs []*document.Sealed) (chain []entry) {
	for _, s := range docs {
		chain = append(chain, outline(s.Wire()).describe(lastOf(chain), s))
	}
	return chain
}

func lastOf(chain []entry) *entry {
	if len(chain) == 0 {
		return nil
	}
	return &chain[len(chain)-1]
}

// moves returns the members whose gateways differ between two consecutive payloads while their keys do not. A move
// leaves every member in its place, so only the members that differ are decoded.
func moves(before, after []byte) (moved []mesh.ClusterName) {
	old, now := members(before), members(after)
	if len(old) != len(now) {
		return nil
	}
	sameAddress := func(a, b *documentpb.Gateway) bool { return a.GetAddress() == b.GetAddress() }
	for i := range now {
		if bytes.Equal(old[i], now[i]) {
			continue
		}
		var a, b documentpb.Member
		if proto.Unmarshal(old[i], &a) == nil && proto.Unmarshal(now[i], &b) == nil && a.GetName() == b.GetName() &&
			bytes.Equal(a.GetIntermediateKey(), b.GetIntermediateKey()) && !slices.EqualFunc(a.GetGateways(), b.GetGateways(), sameAddress) {
			moved = append(moved, mesh.ClusterName(b.GetName()))
		}
	}
	return moved
}

func members(payload []byte) (encoded [][]byte) {
	for number, f := range fields(payload) {
		if number == fieldMembers {
			encoded = append(encoded, f.bytes)
		}
	}
	return encoded
}
