package streams

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/federationtest"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

func reportWest(t testing.TB) (catalog.Signer, catalog.Exporter) {
	t.Helper()
	made := federationtest.New(t)
	leaf := made.Leaf("west", mesh.PathCatalog)
	return catalog.Signer{Key: leaf.PrivateKey.(crypto.Signer), Chain: leaf.Certificate},
		catalog.Exporter{Federation: federationtest.Federation, Member: &mesh.Member{Name: "west"}, Verifier: made.Verifier("west")}
}

func full() *Report {
	until := time.Unix(1_800_000_000, 0).UTC()
	return &Report{Cluster: "west", Document: document.Version{Term: 2, Seq: 7}, Recovery: [32]byte{9}, Report: rotation.Report{
		Signer: mesh.RootID{1}, Epoch: 3, WireVersion: 2, NextKey: [32]byte{8}, CatalogueMissing: []mesh.ClusterName{"north"}, Proxies: rotation.Proxies{
			Total: 5, Acked: 4, Reissued: 3, Drained: 2, Nacked: 1, Away: 1, LastLeafEnds: until,
			Laggards: []rotation.Laggard{{Proxy: "shop/x", Reason: rotation.Nack, Message: "no", Until: until}},
		},
	}}
}

// TestReport: what was signed is read as it was, and nothing that somebody else signed or that is beyond the bounds.
func TestReport(t *testing.T) {
	signer, from := reportWest(t)
	signed, err := SignReport(full(), signer)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := VerifyReport(signed, from); err != nil || !reflect.DeepEqual(got, full()) {
		t.Errorf("read %+v (%v), want %+v", got, err, full())
	}
	many := full()
	for range 2 * rotation.MaxLaggards {
		many.Proxies.Laggards, many.Proxies.Outdated = append(many.Proxies.Laggards, many.Proxies.Laggards[0]), append(many.Proxies.Outdated, "shop/x")
	}
	if signed, err = SignReport(many, signer); err != nil {
		t.Fatal(err)
	}
	if got, err := VerifyReport(signed, from); err != nil || len(got.Proxies.Laggards) != rotation.MaxLaggards || len(got.Proxies.Outdated) != rotation.MaxLaggards {
		t.Errorf("of many that are behind: %+v (%v)", got, err)
	}
	for _, test := range []struct {
		why    string
		change func(*cataloguepb.Report)
	}{
		{"of another cluster", func(w *cataloguepb.Report) { w.Cluster = "east" }},
		{"a recovery file that is named by half a hash", func(w *cataloguepb.Report) { w.Recovery = w.Recovery[:16] }},
		{"a next key that is named by half a hash", func(w *cataloguepb.Report) { w.NextIntermediateKey = w.NextIntermediateKey[:16] }},
		{"no root", func(w *cataloguepb.Report) { w.Signer = nil }},
		{"more proxies than there can be", func(w *cataloguepb.Report) { w.Away = maxProxies + 1 }},
		{"an unknown reason", func(w *cataloguepb.Report) { w.Laggards[0].Reason = "lazy" }},
		{"a long message", func(w *cataloguepb.Report) { w.Laggards[0].Message = strings.Repeat("x", maxText+1) }},
		{"too many laggards", func(w *cataloguepb.Report) {
			for range rotation.MaxLaggards {
				w.Laggards = append(w.Laggards, w.Laggards[0])
			}
		}},
		{"a member that has no name", func(w *cataloguepb.Report) { w.CatalogueMissing[0] = "" }},
	} {
		w := encode(full())
		test.change(w)
		payload, err := proto.Marshal(w)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := VerifyReport(sealed(t, payload, signer), from); err == nil {
			t.Errorf("%s: taken", test.why)
		}
	}
	other, _ := reportWest(t)
	forged, err := SignReport(full(), other)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := VerifyReport(forged, from); err == nil {
		t.Error("signed under a root that nobody trusts: taken")
	}
}

func sealed(t testing.TB, payload []byte, by catalog.Signer) *cataloguepb.SignedReport {
	t.Helper()
	digest := sha256.Sum256(append([]byte(domain), payload...))
	signature, err := by.Key.Sign(rand.Reader, digest[:], crypto.SHA256)
	if err != nil {
		t.Fatal(err)
	}
	return &cataloguepb.SignedReport{Payload: payload, Signature: signature, Chain: by.Chain}
}

// FuzzReport: a member may sign anything. What is taken says the same when it is signed again.
func FuzzReport(f *testing.F) {
	signer, from := reportWest(f)
	large := full()
	for range document.MaxMembers - 1 {
		large.CatalogueMissing = append(large.CatalogueMissing, mesh.ClusterName(strings.Repeat("a", 63)))
	}
	for _, r := range []*Report{full(), large} {
		payload, err := proto.Marshal(encode(r))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		r, err := VerifyReport(sealed(t, payload, signer), from)
		if err != nil {
			return
		}
		again, err := SignReport(r, signer)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := VerifyReport(again, from); err != nil || !reflect.DeepEqual(got, r) {
			t.Errorf("read again as %+v (%v), want %+v", got, err, r)
		}
	})
}
