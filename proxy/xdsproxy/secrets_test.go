package xdsproxy

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"testing"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/proxytest"
	proxyid "isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// TestUptake plays reports of Envoy about publications whose secrets are called by their number.
func TestUptake(t *testing.T) {
	type step = func(*uptake)
	says := func(process int64, sequence uint64, words ...string) step {
		return func(u *uptake) {
			u.report(envoyReport{process: process, sequence: sequence, types: statuses(words...), secretIDs: secretIDs{serial: fmt.Sprint(sequence)}})
		}
	}
	given := func(sequence uint64) step { return func(u *uptake) { u.given(sequence) } }
	back := func(u *uptake) { u.back = true }
	gone := func(u *uptake) { u.report(envoyReport{gone: true}) }
	tests := []struct {
		why   string
		steps []step
		want  string // the publication, and why there is none newer
	}{
		{"nothing was said", nil, " "},
		{"sent and not acknowledged", []step{says(1, 1, "c+", "s")}, " "},
		{"acknowledged", []step{says(1, 1, "c+", "s+")}, "1 "},
		{"endpoints that it has not taken do not matter", []step{says(1, 1, "c+", "e", "s+")}, "1 "},
		{"it stands still: sent and not acknowledged", []step{says(1, 1, "s+"), given(2), says(1, 2, "s")}, "1 "},
		{"it went", []step{says(1, 1, "s+"), given(2), gone}, "1 "},
		{"it connects again, and has not spoken of secrets yet", []step{says(1, 1, "s+"), gone, given(2), says(1, 2, "c+", "l+")}, "1 "},
		{"another one starts", []step{says(1, 1, "s+"), gone, given(2), says(2, 2, "c+", "l")}, "1 "},
		{"another one has no use for any", []step{says(1, 1, "s+"), gone, given(2), says(2, 2, "c+", "l+")}, "2 "},
		{"it verifies nobody", []step{says(1, 1, "c+", "l+"), given(2), says(1, 2, "c+", "l+")}, "2 "},
		{"refused", []step{says(1, 1, "s+"), given(2), says(1, 2, "s-ANCHOR")}, "1 no"},
		{"refused, and given the earlier ones again", []step{says(1, 1, "s+"), given(2), says(1, 2, "s-ANCHOR"), back, says(1, 3, "s+")}, "3 no"},
		{"its own certificate refused, and then another taken", []step{says(1, 1, "s+"), says(1, 2, "s-default"), says(1, 3, "s+")}, "3 "},
		{"newer ones came since", []step{says(1, 1, "s+"), given(2), says(1, 2, "s-ANCHOR"), given(3), says(1, 2, "s-ANCHOR"), says(1, 3, "s")}, "1 "},
	}
	for _, test := range tests {
		u := &uptake{}
		for _, s := range test.steps {
			s(u)
		}
		if got := u.taken.serial + " " + u.refused; got != test.want {
			t.Errorf("%s: %q, want %q", test.why, got, test.want)
		}
	}
}

// TestGatewaySecrets: the Envoy of an east-west gateway neither verifies nor shows anything, so what there is for it counts,
// whether it runs or not.
func TestGatewaySecrets(t *testing.T) {
	issuer := proxytest.NewCA(t)
	h := New(Config{Kind: mesh.EastWest, Identity: identityOf(issuer), Log: slog.New(slog.DiscardHandler)})
	h.client = newClient(proxytest.WithAnchors(t, xds.State{}, xdsname.AnchorSecret, issuer.AnchorPEM), xds.Types[:])
	for _, typeURL := range xds.Types {
		h.received[typeURL] = true
	}
	h.publishKnown()
	h.settle()
	sum := sha256.Sum256(issuer.AnchorPEM)
	want := &workloadpb.Secrets{Anchors: sum[:], Serial: proxyid.Serial(issuer.Intermediate.Certificate)}
	if got := h.Secrets(); !proto.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestLoadSetsCachedAnchorsOnlyIfPreferred(t *testing.T) {
	issuer, dir := proxytest.NewCA(t), t.TempDir()
	if err := WriteCache(dir, proxytest.WithAnchors(t, xds.State{}, xdsname.AnchorSecret, issuer.AnchorPEM)); err != nil {
		t.Fatal(err)
	}
	for _, preferred := range [][]byte{issuer.AnchorPEM, nil} {
		id := identityOf(issuer)
		id.preferred = preferred
		New(Config{StateDir: dir, Identity: id, Log: slog.New(slog.DiscardHandler)}).Load()
		if !bytes.Equal(id.anchors, preferred) {
			t.Errorf("anchors set to %q, want %q", id.anchors, preferred)
		}
	}
}

func TestEveryTypeIsBehindWithoutEnvoy(t *testing.T) {
	h := New(Config{Identity: &fakeIdentity{}})
	if got := h.Behind(); len(got) != len(envoyTypes) {
		t.Errorf("behind %v, want %v", got, envoyTypes)
	}
}
