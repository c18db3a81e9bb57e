package checks

import (
	"errors"
	"strings"
	"testing"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

// TestRefusals: what is wrong with documents reaches the operator, and goes away when it is repaired.
func TestRefusals(t *testing.T) {
	held := streams.DocumentVersion{Term: 1, Seq: 4, Hash: [32]byte{1}}
	other := streams.DocumentVersion{Term: 1, Seq: 4, Hash: [32]byte{2}}
	fork := hint.Wrap(&document.Alarm{Version: document.Version{Term: 1, Seq: 4}}, "compare")
	var r Refusals
	if got := r.check(held); got.Status != health.OK {
		t.Errorf("at first: %v", got)
	}
	if !r.Note("west", errors.New("no root has signed it")) || r.Note("west", errors.New("no root has signed it")) {
		t.Error("the same refusal is news once")
	}
	if got := r.check(held); got.Status != health.Warn || !strings.Contains(got.Message, "west") || got.Hint == "" {
		t.Errorf("what anybody could have sent: %v, want a warning that names west", got)
	}
	r.Note("north", fork)
	if got := r.check(held); got.Status != health.Fail || !strings.Contains(got.Message, "two different signed") || got.Hint != "compare" {
		t.Errorf("two truths: %v, want a failure with its hint", got)
	}
	r.settled(held, contacts([]streams.PeerStatus{{Cluster: "west", Document: held}, {Cluster: "north", Document: other}}))
	if got := r.check(held); got.Status != health.Fail || strings.Contains(got.Message, "west") {
		t.Errorf("west is repaired: %v, want north alone", got)
	}
	r.settled(held, nil)
	if got := r.check(held); got.Status != health.OK {
		t.Errorf("north has left: %v", got)
	}
}
