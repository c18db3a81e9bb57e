package machines

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/telemetry/event"
)

func TestManualListsTheEventsOfMachines(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/events.md")
	if err != nil {
		t.Fatal(err)
	}
	var got []event.Reason
	for _, row := range regexp.MustCompile(`(?m)^\| (.*) \| Machine \|`).FindAllSubmatch(page, -1) {
		for reason := range strings.SplitSeq(string(row[1]), ",") {
			got = append(got, event.Reason(strings.Trim(reason, " `")))
		}
	}
	if want := []event.Reason{copyProblem, registrationProblem, reasonMoved, reasonExpired}; !slices.Equal(got, want) {
		t.Errorf("the page lists %v, want %v", got, want)
	}
}
