package catchup

import (
	"crypto"
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// TestBelieve has one row for each thing a certificate needs that nothing else takes any more.
func TestBelieve(t *testing.T) {
	present, retired, tainted := newRoot(t), newRoot(t), newRoot(t)
	f := newFederated(t, present, retired.entry) // tainted is not among those that vouch
	bridge, err := retired.NewBridge(tainted.Certificate, time.Now())
	must(t, err)
	other, err := ca.NewKey()
	must(t, err)
	west := func(by root) []*x509.Certificate {
		return leaf(t, by.intermediate(t, "west", f.key), mesh.PathFederation, time.Hour)
	}
	// expired is a chain under an intermediate that ended a day ago, with a leaf that ends after the given time.
	expired := func(by root, c mesh.ClusterName, key crypto.Signer, life time.Duration) []*x509.Certificate {
		early := *by.Certificate
		early.NotBefore = time.Time{}
		issued := time.Now().Add(-ca.IntermediateLife - 24*time.Hour)
		cert, err := (&ca.Issuer{Certificate: &early, Signer: by.Signer}).NewIntermediate(mesh.TrustDomainOf(c, federation), key.Public(), issued)
		must(t, err)
		extended := *cert
		extended.NotAfter = time.Now().Add(time.Hour)
		return append(leaf(t, &ca.Issuer{Certificate: &extended, Signer: key}, mesh.PathFederation, life)[:1], cert)
	}
	tests := []struct {
		why   string
		chain []*x509.Certificate
		want  mesh.ClusterName
	}{
		{"by the present root", west(present), "west"},
		{"by one that has ended", west(retired), "west"},
		{"by one that was tainted", west(tainted), ""},
		{"by a tainted one, to which a root of before has built a bridge", append(west(tainted), bridge), ""},
		{"another key than the document's", leaf(t, retired.intermediate(t, "west", other), mesh.PathFederation, time.Hour), ""},
		{"no member", leaf(t, retired.intermediate(t, "gone", f.key), mesh.PathFederation, time.Hour), ""},
		{"this cluster itself", leaf(t, retired.intermediate(t, "east", f.key), mesh.PathFederation, time.Hour), ""},
		{"the one that signs catalogues", leaf(t, retired.intermediate(t, "west", f.key), mesh.PathCatalog, time.Hour), ""},
		{"it has ended", leaf(t, retired.intermediate(t, "west", f.key), mesh.PathFederation, -time.Minute), ""},
		{"an expired intermediate, whose key has signed just now", expired(present, "west", f.key, time.Hour), "west"},
		{"an expired one by a root that has ended", expired(retired, "west", f.key, time.Hour), "west"},
		{"an expired one with an expired leaf", expired(present, "west", f.key, -time.Minute), ""},
		{"an expired one with a superseded key", expired(present, "west", other, time.Hour), ""},
		{"an expired one of an evicted cluster", expired(present, "gone", f.key, time.Hour), ""},
		{"an expired one by a tainted root", expired(tainted, "west", f.key, time.Hour), ""},
		{"the leaf alone", west(retired)[:1], ""},
		{"the intermediate itself", west(retired)[1:], ""},
		{"nothing", nil, ""},
	}
	for _, test := range tests {
		if got, err := f.Verify(test.chain); got != test.want || (err == nil) != (test.want != "") {
			t.Errorf("%s: %q, %v; want %q", test.why, got, err, test.want)
		}
	}
	// The same believer, after west has got another key, is another matter.
	f.now = f.first
	if got, err := f.Verify(west(retired)); err == nil {
		t.Errorf("by a document without it: %q", got)
	}
	f.Trust = func() *mesh.Trust { return nil }
	if got, err := f.Verify(west(present)); err == nil {
		t.Errorf("in no federation: %q", got)
	}
}

func TestPace(t *testing.T) {
	now := time.Now()
	var p Pace
	if !p.Due(now) {
		t.Error("nobody was asked, and it is too soon")
	}
	var waited []time.Duration
	for range 9 {
		p = p.After(now, false)
		waited = append(waited, p.next.Sub(now))
	}
	if waited[0] != leastPause || waited[1] != 2*leastPause || waited[8] != longestPause || p.Due(now) {
		t.Errorf("pauses %v", waited)
	}
	if p = p.After(now, true); !p.Due(now.Add(leastPause)) || p.After(now, false).next.Sub(now) != leastPause {
		t.Errorf("after an attempt that brought something: %+v", p)
	}
}

// TestTurns: a refusal that comes before its pause is over is kept until then, and no member waits for another's pause.
func TestTurns(t *testing.T) {
	now := time.Unix(1000, 0)
	var turns Turns
	if _, some := turns.Next(); some || len(turns.Due(now)) > 0 {
		t.Error("somebody is due without a refusal")
	}
	turns.Refused("west", "north", "west")
	if due := turns.Due(now); !slices.Equal(due, []mesh.ClusterName{"north", "west"}) {
		t.Errorf("due at first: %v", due)
	}
	turns.Asked("west", now, false)
	turns.Refused("west", "south") // once, and then it is silent
	if due := turns.Due(now); !slices.Equal(due, []mesh.ClusterName{"south"}) {
		t.Errorf("due within west's pause: %v", due)
	}
	next, some := turns.Next()
	if want := now.Add(leastPause); !some || !next.Equal(want) {
		t.Fatalf("the next is due at %v, %v, want %v", next, some, want)
	}
	if due := turns.Due(next); !slices.Equal(due, []mesh.ClusterName{"west"}) {
		t.Errorf("due after west's pause: %v", due)
	}
	if _, some := turns.Next(); some {
		t.Error("somebody waits whom nobody has refused since")
	}
}
