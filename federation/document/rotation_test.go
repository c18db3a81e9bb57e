package document_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

// bridged is added as the root after key's.
func bridged(t testing.TB, key, added document.Key) document.Key {
	t.Helper()
	old := ca.Issuer{Certificate: key.Root.Certificate, Signer: key.Signer}
	bridge, err := old.NewBridge(added.Root.Certificate, now)
	must(t, err)
	added.Root.Bridge = bridge
	return added
}

func begin(prev *document.Sealed, key, added document.Key) (*document.Sealed, error) {
	order, err := prev.Order().Begin(rotation.Rotation{ID: "r1", Started: now, Soak: time.Second, Canaries: []mesh.ClusterName{"west"}}, added.Root.ID)
	if err != nil {
		return nil, err
	}
	return document.Turn(prev, key, order, &added, now)
}

// aborted is the document after an abort; nil where that is refused.
func aborted(t testing.TB, d *document.Sealed, key document.Key) *document.Sealed {
	t.Helper()
	order, err := d.Order().Abort()
	if err != nil {
		return nil
	}
	out, err := document.Turn(d, key, order, nil, now)
	must(t, err)
	return out
}

// TestRotation goes through a whole rotation as a member sees it, which has nothing but the first document.
func TestRotation(t *testing.T) {
	old, added := newKey(t), newKey(t)
	first := found(t, old)
	added = bridged(t, old, added)
	d, err := begin(first, old, added)
	must(t, err)
	held, key := first, old
	for d != nil {
		taken, err := document.Next(held, d.Wire())
		must(t, err)
		for _, o := range []*document.Sealed{taken, aborted(t, taken, key)} {
			if o == nil || o.Rotation == nil {
				continue
			}
			if p, got := o.Order().Phase(), len(o.Above(added.Root.ID)); (got == 1) != (p != rotation.Retire) {
				t.Errorf("phase %s: %d certificates lead on from the new root", p, got)
			}
		}
		held = taken
		if d.Rotation == nil {
			break
		}
		if d.Order().Signer() == added.Root.ID {
			key = added
		}
		d, err = document.Turn(d, key, d.Order().Next(), nil, now)
		must(t, err)
	}
	if len(held.Roots) != 1 || held.Roots[0].ID != added.Root.ID || held.Epoch != 1 || held.Version.Seq != 7 {
		t.Errorf("it ends with %+v, want the new root alone in epoch 1, 6 documents later", held.Document)
	}
	if chain, err := document.Chain([]*documentpb.Signed{first.Wire(), held.Wire()}, [][]byte{old.Root.ID[:]}, first.Version); err == nil {
		t.Errorf("a joiner took %d documents with a hole", len(chain))
	}
}

// TestBridge: what a document says is a bridge is one.
func TestBridge(t *testing.T) {
	old, added, mallory := newKey(t), newKey(t), newKey(t)
	first := found(t, old)
	good, err := begin(first, old, bridged(t, old, added))
	must(t, err)
	tests := []struct {
		reason string
		bridge []byte
		want   string
	}{
		{"the true one", good.Roots[1].Bridge.Raw, ""},
		{"none", nil, "missing"},
		{"by somebody else", bridged(t, mallory, added).Root.Bridge.Raw, "bridge"},
		{"to somebody else", bridged(t, old, mallory).Root.Bridge.Raw, "belongs to another root"},
		{"junk", []byte("x"), "bridge"},
	}
	for _, tt := range tests {
		if _, err := document.Next(first, leading(t, good, tt.bridge, old, added)); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.reason, err, tt.want)
		}
	}
}

// leading is s with another bridge to its second root, signed by keys.
func leading(t testing.TB, s *document.Sealed, bridge []byte, keys ...document.Key) *documentpb.Signed {
	t.Helper()
	var d documentpb.Document
	must(t, proto.Unmarshal(s.Wire().Payload, &d))
	d.Roots[1].Bridge = bridge
	payload, err := proto.Marshal(&d)
	must(t, err)
	wire := &documentpb.Signed{Payload: payload}
	for _, k := range keys {
		wire.Signatures = append(wire.Signatures, &documentpb.Signature{RootId: k.Root.ID[:], Signature: signature(t, k, payload)})
	}
	return wire
}

// FuzzBridge: whatever an authority calls a bridge, what is taken leads from its one root to the other.
func FuzzBridge(f *testing.F) {
	old, added := newKey(f), newKey(f)
	first := found(f, old)
	good, err := begin(first, old, bridged(f, old, added))
	must(f, err)
	f.Add(good.Roots[1].Bridge.Raw)
	f.Add([]byte("x"))
	f.Fuzz(func(t *testing.T, bridge []byte) {
		d, err := document.Next(first, leading(t, good, bridge, old, added))
		if err != nil {
			return
		}
		root, got := d.Roots[1].Certificate, d.Roots[1].Bridge
		if got.CheckSignatureFrom(old.Root.Certificate) != nil || !bytes.Equal(got.RawSubjectPublicKeyInfo, root.RawSubjectPublicKeyInfo) || !bytes.Equal(got.RawSubject, root.RawSubject) {
			t.Errorf("taken as a bridge: %x", bridge)
		}
	})
}

// TestBurntByRoots: a name is free again when no root is trusted any more that has signed for it.
func TestBurntByRoots(t *testing.T) {
	old, added := newKey(t), newKey(t)
	first := found(t, old)
	d, err := document.Admit(first, old, member("west"), now)
	must(t, err)
	d, err = document.Leave(d, old, "west", now.Add(ca.IntermediateLife), now)
	must(t, err)
	added = bridged(t, old, added)
	d, err = begin(d, old, added)
	must(t, err)
	key := old
	for d.Rotation != nil {
		if retired := d.Order().Phase() == rotation.Retire; (document.Admits(d.Document, "west", now) == nil) != retired {
			t.Errorf("phase %s: west may be admitted: %v", d.Order().Phase(), !retired)
		}
		if d.Order().Signer() == added.Root.ID {
			key = added
		}
		d, err = document.Turn(d, key, d.Order().Next(), nil, now)
		must(t, err)
	}
}

// TestFirstRelease: the payloads of the first release are signed as they were.
func TestFirstRelease(t *testing.T) {
	first, second := stored(t)
	if first.Hash != sha256.Sum256(first.Wire().Payload) || first.Epoch != 0 || first.Rotation != nil || first.MinVersion != 1 {
		t.Errorf("%+v", first.Document)
	}
	if _, err := document.Next(first, second); err != nil {
		t.Error(err)
	}
}

// TestRotationOfThousand: a rotation is 6 documents for any number of members, and 1 MB for each of a thousand.
func TestRotationOfThousand(t *testing.T) {
	old, added := newKey(t), newKey(t)
	d := found(t, old)
	for i := range document.MaxMembers - 1 {
		name := mesh.ClusterName(fmt.Sprintf("cluster-%04d", i))
		next, err := document.Admit(d, old, member(name), now)
		must(t, err)
		d = next
	}
	order, err := d.Order().Begin(rotation.Rotation{ID: "r1", Started: now, Canaries: []mesh.ClusterName{"cluster-0001"}}, added.Root.ID)
	must(t, err)
	added = bridged(t, old, added)
	key, documents, bytes := old, 0, 0
	for d, err = document.Turn(d, key, order, &added, now); ; d, err = document.Turn(d, key, d.Order().Next(), nil, now) {
		must(t, err)
		documents++
		bytes += proto.Size(d.Wire())
		if d.Rotation == nil {
			break
		}
		if d.Order().Signer() == added.Root.ID {
			key = added
		}
	}
	if documents > 6 || bytes > 1_000_000 {
		t.Errorf("%d documents of %d bytes together, want 6 and 1,000,000 at most", documents, bytes)
	}
	t.Logf("figure: a rotation of 1,000 members: %d documents, %d bytes to each member", documents, bytes)
}
