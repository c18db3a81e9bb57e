package catalog

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
)

// Field numbers of api/peer/cataloguepb/catalogue.proto.
const (
	fieldServiceTo              = 6
	editionFieldManifestEntries = 4
	fieldEntryNamespace         = 1
	fieldEntryName              = 2
	fieldEntryHash              = 3
)

// maxEditionEntries bounds a partial manifest, which may remove every service of a full catalogue and add as many.
const maxEditionEntries = 20_000

// manifest is an encoded Manifest in pieces: the fields before the entries, the entries' values, and the fields after them.
type manifest struct {
	head, tail []byte
	entries    [][]byte
}

// walk calls visit with each field of an encoded message. The value is nil unless the field is length-delimited.
func walk(message []byte, visit func(number protowire.Number, field, value []byte)) error {
	for len(message) > 0 {
		number, kind, tag := protowire.ConsumeTag(message)
		if tag < 0 {
			return protowire.ParseError(tag)
		}
		var value []byte
		var size int
		switch kind {
		case protowire.BytesType:
			value, size = protowire.ConsumeBytes(message[tag:])
		case protowire.StartGroupType:
			return errors.New("unsupported wire type")
		default:
			size = protowire.ConsumeFieldValue(number, kind, message[tag:])
		}
		if size < 0 {
			return protowire.ParseError(size)
		}
		visit(number, message[:tag+size], value)
		message = message[tag+size:]
	}
	return nil
}

func split(payload []byte) (manifest, error) {
	var m manifest
	err := walk(payload, func(number protowire.Number, field, value []byte) {
		switch {
		case number < editionFieldManifestEntries:
			m.head = append(m.head, field...)
		case number > editionFieldManifestEntries:
			m.tail = append(m.tail, field...)
		case len(m.entries) <= maxEditionEntries:
			m.entries = append(m.entries, value)
		}
	})
	if err != nil {
		return manifest{}, fmt.Errorf("read manifest: %w", err)
	}
	if len(m.entries) > maxEditionEntries {
		return manifest{}, fmt.Errorf("the manifest has more than %d entries", maxEditionEntries)
	}
	return m, nil
}

func (m manifest) join() []byte {
	size := len(m.head) + len(m.tail)
	for _, e := range m.entries {
		size += protowire.SizeTag(editionFieldManifestEntries) + protowire.SizeBytes(len(e))
	}
	out := append(make([]byte, 0, size), m.head...)
	for _, e := range m.entries {
		out = appendField(out, editionFieldManifestEntries, e)
	}
	return append(out, m.tail...)
}

func appendField(to []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(to, number, protowire.BytesType), value)
}

// editionEntry is a decoded Entry.
type editionEntry struct{ namespace, name, hash []byte }

// decodeEdition returns as much of an Entry as is readable. A damaged one fails the hash or the verification that follows.
func decodeEdition(raw []byte) (e editionEntry) {
	_ = walk(raw, func(number protowire.Number, _, value []byte) {
		switch number {
		case fieldEntryNamespace:
			e.namespace = value
		case fieldEntryName:
			e.name = value
		case fieldEntryHash:
			e.hash = value
		}
	})
	return e
}

func (e editionEntry) compare(o editionEntry) int {
	return cmp.Or(bytes.Compare(e.namespace, o.namespace), bytes.Compare(e.name, o.name))
}

// since returns the partial manifest that leads from before to m, and the positions in m of the new and changed entries.
func (m manifest) since(before manifest) (changes manifest, changed []int) {
	changes = manifest{head: m.head, tail: m.tail}
	for i, old := 0, before.entries; i < len(m.entries) || len(old) > 0; {
		var order int
		switch {
		case len(old) == 0:
			order = 1
		case i == len(m.entries):
			order = -1
		case bytes.Equal(old[0], m.entries[i]):
			i, old = i+1, old[1:]
			continue
		default:
			order = decodeEdition(old[0]).compare(decodeEdition(m.entries[i]))
		}
		if order < 0 {
			gone := decodeEdition(old[0])
			changes.entries = append(changes.entries, appendField(appendField(nil, fieldEntryNamespace, gone.namespace), fieldEntryName, gone.name))
		} else {
			changes.entries, changed = append(changes.entries, m.entries[i]), append(changed, i)
			i++
		}
		if order <= 0 {
			old = old[1:]
		}
	}
	return changes, changed
}

// CompleteManifest returns the whole manifest of a delta, given the manifest that the subscriber holds. It does not verify the
// signature. An error means that the delta does not fit.
func CompleteManifest(d *cataloguepb.Delta, held *cataloguepb.SignedManifest) (*cataloguepb.SignedManifest, error) {
	if len(d.GetWholeHash()) == 0 {
		return d.GetManifest(), nil
	}
	changes, err := split(d.GetManifest().GetPayload())
	if err != nil {
		return nil, err
	}
	before, err := split(held.GetPayload())
	if err != nil {
		return nil, err
	}
	after, old := manifest{head: changes.head, tail: changes.tail}, before.entries
	for _, raw := range changes.entries {
		change := decodeEdition(raw)
		at, found := slices.BinarySearchFunc(old, change, func(o []byte, c editionEntry) int { return decodeEdition(o).compare(c) })
		after.entries, old = append(after.entries, old[:at]...), old[at:]
		if found {
			old = old[1:]
		}
		if len(change.hash) > 0 {
			after.entries = append(after.entries, raw)
		}
	}
	after.entries = append(after.entries, old...)
	whole := &cataloguepb.SignedManifest{Payload: after.join(), Signature: d.GetManifest().GetSignature(), Chain: d.GetManifest().GetChain()}
	if len(whole.Chain) == 0 {
		whole.Chain = held.GetChain()
	}
	if !bytes.Equal(wholeHash(whole), d.GetWholeHash()) {
		return nil, errors.New("the partial manifest starts from another catalogue")
	}
	return whole, nil
}

func wholeHash(m *cataloguepb.SignedManifest) []byte {
	h := sha256.New()
	h.Write(m.GetPayload())
	for _, certificate := range m.GetChain() {
		h.Write(certificate)
	}
	return h.Sum(nil)
}
