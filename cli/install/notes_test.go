package install

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/Masterminds/semver/v3"

	"isthmus.dev/isthmus/test/kit/golden"
)

func TestEmbeddedChangelogIsCurrent(t *testing.T) {
	want, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	golden.Compare(t, "changelog.txt", want)
}

func TestEveryEntryBecomesAPlainNote(t *testing.T) {
	notes, err := upgradeNotesSince(semver.MustParse("0.1.0"))
	if err != nil {
		t.Fatal(err)
	}
	changes := regexp.MustCompile(`### (What is new|Fixes and smaller additions)\n\n(- [^\n]*\n)*`).ReplaceAllString(changelog, "")
	if want := strings.Count(changes, "\n- "); len(notes) < want {
		t.Errorf("got %d notes for %d list items", len(notes), want)
	}
	for _, note := range notes {
		if strings.Contains(strings.ToLower(note.Group), "new") || strings.HasPrefix(note.Group, "Fixes") {
			t.Errorf("%q is listed under %q; new features belong under %q, and are no notes", note.Text, note.Group, newFeatures)
		}
		for _, markup := range []string{"<!--", "](", "###"} {
			if strings.Contains(note.Text, markup) {
				t.Errorf("%q is left in %q", markup, note.Text)
			}
		}
	}
}

func TestInvalidConditionIsRejected(t *testing.T) {
	for _, entry := range []string{"Text. <!-- if pods,service -->", "Text. <!-- if nodes; pods ( -->"} {
		if _, err := parseEntry(entry); err == nil {
			t.Errorf("%s was accepted", entry)
		}
	}
}
