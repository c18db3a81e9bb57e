package envoy

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/workloadpb"
)

func TestAgentIsProfiledWithoutEnvoy(t *testing.T) {
	page, reason, _ := answerTo(t, Inspector{}, t.Context(), &workloadpb.Question{Profile: "goroutine.txt"})
	if reason != "" || !strings.Contains(page, "TestAgentIsProfiledWithoutEnvoy") {
		t.Errorf("got error %q and a profile without this test's goroutine:\n%s", reason, page)
	}
}
