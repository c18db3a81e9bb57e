package chart

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/hint"
)

func TestValuesMistakesNameTheLineAndTheFix(t *testing.T) {
	for text, want := range map[string]string{
		"image:\n\ttag: a\n":         "line 2: not YAML: the line is indented with a tab",
		"```yaml\nprofile: eks\n```": "line 1: not YAML: the line is a Markdown code fence",
		"# values\nprofile=eks\n":    "line 2: the values must be a mapping",
		"image:\n  tag: {{ tag }}\n": "line 2: the line has an unrendered template",
	} {
		if _, err := parseValues([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || hint.Of(err) == "" {
			t.Errorf("%q: got %v, want %q and a hint", text, err, want)
		}
	}
}
