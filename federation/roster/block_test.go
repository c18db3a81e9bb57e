package roster_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/roster"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// TestBlocked: who is blocked is no member to this cluster, in its anchors neither, whatever the document says; after a
// restart, too.
func TestBlocked(t *testing.T) {
	key, docs := chain(t, 2)
	dir := filepath.Join(t.TempDir(), "federation")
	r := open(t, dir)
	must(t, r.Start(docs))
	changes := r.Watch(t.Context())
	<-changes
	expect := func(when string, members, refused []mesh.ClusterName) {
		t.Helper()
		trust, err := r.Trust("east")
		must(t, err)
		var names []mesh.ClusterName
		var hosts []mesh.TrustDomain
		for _, m := range trust.Members {
			names, hosts = append(names, m.Name), append(hosts, mesh.TrustDomainOf(m.Name, "fed.test"))
		}
		if !slices.Equal(names, members) || !slices.Equal(trust.Refused, refused) {
			t.Errorf("%s: members %v, refused %v; want %v and %v", when, names, trust.Refused, members, refused)
		}
		if !anchor.Fits(trust.AnchorPEM, r.Current().Trusted(), hosts, time.Now()) {
			t.Errorf("%s: the anchors permit others than %v", when, hosts)
		}
	}
	expect("at first", []mesh.ClusterName{"east", "c0", "c1"}, nil)
	must(t, r.SetBlocked("c1", true))
	must(t, r.SetBlocked("c0", true))
	<-changes
	expect("with both blocked", []mesh.ClusterName{"east"}, []mesh.ClusterName{"c0", "c1"})
	must(t, r.SetBlocked("c1", false))
	must(t, r.SetBlocked("c1", false)) // again: no error
	r = open(t, dir)
	expect("after a restart", []mesh.ClusterName{"east", "c1"}, []mesh.ClusterName{"c0"})

	evicted, err := document.Evict(docs[2], key, "c0", time.Now().Add(time.Hour), time.Now())
	must(t, err)
	must(t, r.Append(evicted.Wire()))
	expect("evicted besides", []mesh.ClusterName{"east", "c1"}, []mesh.ClusterName{"c0"})
	must(t, r.SetBlocked("c0", false))
	expect("evicted and unblocked", []mesh.ClusterName{"east", "c1"}, []mesh.ClusterName{"c0"})

	must(t, r.SetBlocked("c1", true))
	must(t, r.Forget())
	if got := open(t, dir).Blocked(); len(got) > 0 {
		t.Errorf("out of the federation %v are blocked", got)
	}
}

// TestBlockedFile: who edits the file by hand gets an error or what the file says.
func TestBlockedFile(t *testing.T) {
	_, docs := chain(t, 2)
	for _, test := range []struct {
		why, text string
		members   int // 0: it is refused
	}{
		{"in any order, without a last line end", "c1\nc0", 1},
		{"this cluster itself cannot be blocked", "east\n", 3},
		{"not a name", "c0\nC1\n", 0},
		{"an empty line is no name", "\n", 0},
		{"far too long", strings.Repeat("c0\n", 1<<17), 0},
	} {
		t.Run(test.why, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "federation")
			must(t, open(t, dir).Start(docs))
			must(t, os.WriteFile(filepath.Join(dir, "blocked"), []byte(test.text), 0o600))
			r, err := roster.Open(dir, nil, nil)
			if test.members == 0 {
				if err == nil || hint.Of(err) == "" {
					t.Errorf("error %v, want one with a hint", err)
				}
				return
			}
			must(t, err)
			trust, err := r.Trust("east")
			must(t, err)
			if len(trust.Members) != test.members {
				t.Errorf("%d members, want %d", len(trust.Members), test.members)
			}
		})
	}
}

func TestHoldNamesTheMembersThatAreNotBlocked(t *testing.T) {
	_, docs := chain(t, 2)
	r := open(t, filepath.Join(t.TempDir(), "federation"))
	must(t, r.Start(docs))
	must(t, r.SetBlocked("c0", true))
	for held, want := range map[bool][]mesh.ClusterName{true: {"c1"}, false: nil} {
		r.Hold(held)
		trust, err := r.Trust("east")
		must(t, err)
		if !slices.Equal(trust.Unconfirmed, want) {
			t.Errorf("on hold %t: unconfirmed are %v, want %v", held, trust.Unconfirmed, want)
		}
	}
}
