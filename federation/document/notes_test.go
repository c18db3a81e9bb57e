package document_test

import (
	"testing"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/trust/rotation"
)

// TestNotes: what a document names beside the rest reaches who verifies it, and a document made of it has the same.
func TestNotes(t *testing.T) {
	key := newKey(t)
	first := found(t, key)
	notes := document.Notes{Recovery: [32]byte{1}, Audit: document.Mark{Seq: 7, Hash: [32]byte{2}}}
	second, err := document.Renote(first.Noting(notes), key, now)
	must(t, err)
	taken, err := document.Next(first, second.Wire())
	must(t, err)
	third, err := document.Admit(taken, key, member("north"), now)
	must(t, err)
	if taken.Notes != notes || third.Notes != notes || first.Notes != (document.Notes{}) {
		t.Errorf("notes %+v, then %+v, want %+v", taken.Notes, third.Notes, notes)
	}
}

// TestChange: each in the words of who has to do it again.
func TestChange(t *testing.T) {
	key := newKey(t)
	first := found(t, key)
	joined, err := document.Admit(first, key, member("north"), now)
	must(t, err)
	left, err := document.Leave(joined, key, "north", now, now)
	must(t, err)
	restored, err := document.Restore(joined, key, "north", now)
	must(t, err)
	begun, err := begin(joined, key, bridged(t, key, newKey(t)))
	must(t, err)
	renoted, err := document.Renote(joined.Noting(document.Notes{Recovery: [32]byte{1}}), key, now)
	must(t, err)
	for _, test := range []struct {
		prev, next *document.Sealed
		want       string
	}{
		{first, joined, "cluster north joined"},
		{joined, left, "cluster north left or was evicted"},
		{joined, restored, "cluster north became the authority"},
		{joined, begun, "the root CA rotation to " + begun.Rotation.To.String() + " reached phase distribute"},
		{joined, renoted, "the recovery file changed"},
	} {
		if got := document.Change(test.prev.Document, test.next.Document); got != test.want {
			t.Errorf("it says %q, want %q", got, test.want)
		}
	}
	if d := begun.Forward(); !d.Rotation.ForwardOnly || begun.Rotation.ForwardOnly || d.Order().Phase() != rotation.Distribute {
		t.Error("forward only is not said of the next document alone")
	}
}
