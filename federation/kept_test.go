//go:build integration

package federation

import (
	"errors"
	"slices"
	"testing"

	"isthmus.dev/isthmus/federation/audit"
)

// TestAudit: every member holds the log of what the authority did, and the document names its end.
func TestAudit(t *testing.T) {
	all := federation(t, "east", "west", "north")
	turn(t, all...)
	if _, err := all[2].core.Leave(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	east, west := all[0].core.Audit(), all[1].core.Audit()
	all[1].until("the authority's log", func() bool { return west.Head() == east.Head() })
	var got []string
	for _, e := range west.Since(0) {
		said := string(e.Action) + " " + e.Object
		if e.Action == audit.Rotation {
			said = string(e.Action) + " " + e.Detail["phase"]
		}
		got = append(got, said)
	}
	want := []string{
		"token_created west", "token_used west", "joined west", "token_created north", "token_used north", "joined north",
		"rotation distribute", "rotation switch", "rotation soak", "rotation retire", "rotation idle", "left north",
	}
	if !slices.Equal(got, want) {
		t.Errorf("log:\n%q, want\n%q", got, want)
	}
	if !east.Has(audit.Head(all[1].core.Membership().Roster().Current().Notes.Audit)) {
		t.Error("the document names an entry that is not in the log")
	}
	if gaps, err := west.Verify(); err != nil || len(gaps) > 0 {
		t.Errorf("%v, %v", gaps, err)
	}
	// What a member notices by itself is in a log of its own.
	all[1].core.records.RecordAlarm("document", "east", errors.New("two truths"))
	if own := all[1].core.OwnAudit().Since(0); len(own) != 1 || own[0].Action != audit.Alarm || own[0].Actor != "west" || west.Head() != east.Head() {
		t.Errorf("west's own log: %+v", own)
	}
}
