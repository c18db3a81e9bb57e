package chart

import (
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/hint"
)

func TestValuesMistakesNameTheLineAndTheFix(t *testing.T) {
	for text, want := range map[string]string{
		"image:\n\ttag: a\n":         "line 2: not YAML: found character that cannot start any token",
		"profile: eks\n---\n- a\n":   "line 3: the values must be a mapping",
		"image:\n  tag: caf\xe9\n":   "line 2: the value \"caf\uFFFD\" is not UTF-8",
		"# values\nprofile=eks\n":    "line 2: the values must be a mapping",
		"image:\n  tag: {{ tag }}\n": "line 2: the line has an unrendered template",
	} {
		if _, err := parseValues([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || hint.Of(err) == "" {
			t.Errorf("%q: got %v, want %q and a hint", text, err, want)
		}
	}
}

func TestDocumentsOfAValuesFileAreMerged(t *testing.T) {
	const text = "---\nimage: {registry: a, tag: old}\n---\n# empty\n---\nimage: {tag: 1.10}\n---\n{\"profile\": \"eks\"}\n"
	for _, newline := range []string{"\n", "\r\n"} {
		values, err := parseValues([]byte(strings.ReplaceAll(text, "\n", newline)))
		if got, want := fmt.Sprint(values), "map[image:map[registry:a tag:1.10] profile:eks]"; err != nil || got != want {
			t.Errorf("with %q: got %s, %v, want %s", newline, got, err, want)
		}
	}
}

func TestDeeplyNestedValuesAreRejected(t *testing.T) {
	for opening, closing := range map[string]string{"{a: ": "}", "[": "]"} {
		for depth, rejected := range map[int]bool{maxDepth - 2: false, maxDepth - 1: true, 9000: true} {
			_, err := parseValues([]byte("federation: {invite: " + strings.Repeat(opening, depth) + "1" + strings.Repeat(closing, depth) + "}"))
			if rejected != (err != nil) || rejected && !strings.Contains(err.Error(), "federation.invite") {
				t.Errorf("%d times %q: got %v, want rejected: %v", depth, opening, err, rejected)
			}
		}
	}
}
