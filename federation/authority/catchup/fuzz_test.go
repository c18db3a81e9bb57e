package catchup

import (
	"bytes"
	"crypto/x509"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// FuzzRequest: whatever a member says it has, few hashes of the right length are looked at.
func FuzzRequest(f *testing.F) {
	r := &joinpb.MissedRequest{Term: 1, Seq: 1 << 63}
	for range maxMarks {
		r.Documents = append(r.Documents, make([]byte, 32))
	}
	raw, err := proto.Marshal(r)
	must(f, err)
	f.Add(raw)
	f.Add(bytes.Repeat([]byte{0x1a, 0}, maxRequest/2)) // the largest: empty hashes
	f.Fuzz(func(t *testing.T, raw []byte) {
		var r joinpb.MissedRequest
		if len(raw) > maxRequest || proto.Unmarshal(raw, &r) != nil {
			return
		}
		if n := len(marksOf(&r)); n > maxMarks || n > len(r.Documents) {
			t.Errorf("%d hashes of %d", n, len(r.Documents))
		}
	})
}

// FuzzBelieve: of certificates that a stranger makes or changes, none speaks for a member but those that were issued.
func FuzzBelieve(f *testing.F) {
	retired := newRoot(f)
	federated := newFederated(f, newRoot(f), retired.entry)
	good := leaf(f, retired.intermediate(f, "west", federated.key), mesh.PathFederation, time.Hour)
	f.Add(good[0].Raw, uint16(0), byte(0x30))
	f.Add(good[1].Raw, uint16(200), byte(1))
	f.Add(bytes.Repeat([]byte{0x30, 0x80}, 8<<10), uint16(100), byte(0))
	f.Fuzz(func(t *testing.T, first []byte, at uint16, to byte) {
		changed := bytes.Clone(good[0].Raw)
		changed[int(at)%len(changed)] = to
		for _, der := range [][]byte{first, changed} {
			chain, err := anchor.ParseChain([][]byte{der, good[1].Raw})
			if err != nil {
				continue
			}
			// The signature covers all but itself.
			if c, err := federated.Verify(chain); err == nil && (c != "west" || !same(chain[0], good[0])) {
				t.Errorf("taken for %q", c)
			}
		}
	})
}

func same(a, b *x509.Certificate) bool { return bytes.Equal(a.RawTBSCertificate, b.RawTBSCertificate) }
