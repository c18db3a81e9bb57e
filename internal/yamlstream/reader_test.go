package yamlstream

import (
	"fmt"
	"strings"
	"testing"
)

// aliased returns a list of a value and its aliases.
func aliased(value string, aliases int) string {
	return "[&a " + value + strings.Repeat(", *a", aliases) + "]"
}

func TestReaderLimitsDepthAndAliases(t *testing.T) {
	long, doubling := strings.Repeat("x", 100_000), "a0: &a0 []\n"
	for i := range 60 {
		doubling += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i+1, i)
	}
	for _, c := range []struct{ why, text, want string }{
		{"nothing", "# a comment", ""},
		{"ordinary aliases and a merge key", "m: &m {b: " + aliased("c", 1000) + "}\nd: {<<: *m}", ""},
		{"a long string repeated a few times", aliased(long, 10), ""},
		{"a long string repeated often", aliased(long, 6000), "YAML aliases"},
		{"a long key repeated often", aliased("{? "+long+": 1}", 6000), "YAML aliases"},
		{"aliases of aliases", doubling, "YAML aliases"},
		{"a cycle", "&a [*a]", "nested more than 100 levels"},
		{"the deepest nesting", nested(defaultDepth + 1), ""},
		{"deeper nesting", "a: {b: " + nested(9000) + "}", `line 1: the value "a.b." is nested more than 100 levels`},
		{"a syntax error", "a: [", "line 1: not YAML"},
		{"only the first document is read", "\uFEFFa: 1\n---\nb: 2", ""},
	} {
		_, converted := ToJSON([]byte(c.text))
		for _, err := range []error{converted, Unmarshal([]byte(c.text), new(any))} {
			if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s: got %v, want %q", c.why, err, c.want)
			}
		}
	}
	if _, err := new(Reader).JSON(Document{Text: []byte(nested(500)), JSON: true}); err == nil {
		t.Error("JSON with 500 levels is accepted")
	}
}

func TestDocumentsOfOneReaderShareTheLimit(t *testing.T) {
	document, reader := Document{Text: []byte(aliased(strings.Repeat("x", 6400), 200))}, &Reader{}
	if _, err := reader.JSON(document); err != nil {
		t.Fatal(err)
	}
	if _, err := reader.JSON(document); err == nil {
		t.Error("the second document got a limit of its own")
	}
}

// FuzzReader checks that no input panics, or expands beyond the limit.
func FuzzReader(f *testing.F) {
	for _, seed := range []string{"&a [*a]", "a: &a {b: 1}\nc: {<<: [*a, *a]}", aliased(strings.Repeat("x", 200_000), 14_000)} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		const escaped = len(`\u0000`)
		if out, _ := ToJSON(in); len(out) > escaped*bytesPerValue*(freeCopies+len(in)) {
			t.Errorf("%d bytes expand to %d", len(in), len(out))
		}
	})
}
