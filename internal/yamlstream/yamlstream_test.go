package yamlstream

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestSplitCountsLinesFromTheStart(t *testing.T) {
	for _, tc := range []struct{ why, in, want string }{
		{"one", "a: 1\n", "0:a: 1\n"},
		{"no line end", "a: 1", "0:a: 1"},
		{"two", "a: 1\n---\nb: 2\n", "0:a: 1\n|1:---\nb: 2\n"},
		{"a marker first", "---\na: 1\n", "0:---\na: 1\n"},
		{"comments and empty documents", "# x\n---\n\n# y\n--- # z\na: 1\n---\n", "4:--- # z\na: 1\n"},
		{"text after a marker", "--- {a: 1}\n---\tb\n", "0:--- {a: 1}\n|1:---\tb\n"},
		{"dashes that are not markers", "a: |\n  ---\n----: 1\n---x: 1\n", "0:a: |\n  ---\n----: 1\n---x: 1\n"},
		{"an end marker", "a: 1\n...\nb: 2\n", "0:a: 1\n|2:b: 2\n"},
		{"directives", "a: 1\n...\n%YAML 1.2\n# x\n---\nb: 2\n---\nc: 3", "0:a: 1\n|2:%YAML 1.2\n# x\n---\nb: 2\n|6:---\nc: 3"},
		{"CRLF", "a: 1\r\n---\r\nb: 2\r\n", "0:a: 1\n|1:---\nb: 2\n"},
		{"CR after a comment", "# x\ra: 1\r", "0:# x\na: 1\n"},
		{"nothing", "", ""},
		{"concatenated JSON", "\n{}{\n}\n\n {\"a\":1} # end\n", "1:{}|1:{\n}|4:{\"a\":1}"},
		{"JSON between markers", "a: 1\n---\n# x\n{}\n---\n{}", "0:a: 1\n|3:{}|5:{}"},
		{"broken JSON after valid JSON", "{}\n{\"a\"", "0:{}|0:\n{\"a\""},
	} {
		var got []string
		for d := range Split([]byte(tc.in)) {
			got = append(got, fmt.Sprintf("%d:%s", d.Before, d.Text))
		}
		if s := strings.Join(got, "|"); s != tc.want {
			t.Errorf("%s: %q is split into %q, want %q", tc.why, tc.in, s, tc.want)
		}
	}
}

func TestSyntaxErrorsNameTheLineInTheStream(t *testing.T) {
	for in, want := range map[string]string{
		"a:\n\tb: 1\n":                               "line 4: not YAML: found character that cannot start any token",
		"a: 1\nb: *c\n":                              "line 2: not YAML: unknown anchor 'c'",
		"a: 1\u2028---\u2028b: 2\n":                  "line 4: not YAML: a document marker must follow a newline",
		"{\"a\": 1}\n{\"b\": [\n":                    "line 4: not YAML: did not find expected node content",
		"a: 1\nb: \x1b[0m\n":                         "line 4: not YAML: the character U+001B is not allowed",
		"\uFEFFa: 1\n":                               "line 3: not YAML: the character U+FEFF is not allowed",
		"{\"a\":" + nested(maxJSONDepth) + "}\n":     "line 3: not JSON: nested deeper",
		"a: [" + strings.Repeat("a,", 1<<20) + "]\n": "line 2: the document has more than 200000 values",
	} {
		var got *Error
		for d := range Split([]byte("first: 1\n---\n" + in)) {
			_, got = d.Parse()
		}
		if got == nil || !strings.HasPrefix(got.Error(), want) {
			t.Errorf("%.60q: got %v, want %s", in, got, want)
		}
	}
}

func nested(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }

// describe prints a node with the line of every value.
func describe(n *yaml.Node) string {
	out := fmt.Sprintf("%s@%d", n.Value, n.Line)
	for _, c := range n.Content {
		out += "(" + describe(c) + ")"
	}
	return out
}

func TestItemsParseLikeTheWholeList(t *testing.T) {
	for _, in := range []string{
		"---\napiVersion: v1\nitems:\n- a: |\n    - x\n\n  items:\n  - 1\n# comment\n-\n  b: 2\nkind: List\n",
		"items: # all\n\n    - a: 1\n    - {b: 2}\nkind: List",
		"\n{\"metadata\": {\"items\": [0]},\n \"items\": [\n  {\"a\":\n 1},\n  {\"b\": 2}\n ],\n \"kind\": \"List\"}",
	} {
		doc := slices.Collect(Split([]byte("a: 1\n...\n" + in)))[1]
		parse := func(d Document) *yaml.Node {
			n, err := d.Parse()
			if err != nil {
				t.Fatalf("%q: %v", d.Text, err)
			}
			return n
		}
		head, items, ok := doc.Items(2)
		if !ok || len(items) != 2 {
			t.Fatalf("%q: %d items, want 2", in, len(items))
		}
		whole, rest := parse(doc).Content, parse(head).Content
		last := len(whole) - 1
		got := []string{describe(parse(items[0])), describe(parse(items[1])), describe(rest[last])}
		want := []string{describe(whole[last-2].Content[0]), describe(whole[last-2].Content[1]), describe(whole[last])}
		if !slices.Equal(got, want) || len(rest[last-2].Content) > 0 {
			t.Errorf("%q:\n got %q\nwant %q", in, got, want)
		}
		if _, items, ok := doc.Items(0); !ok || len(items) != 1 {
			t.Errorf("%q: %d items with a limit of 0, want 1", in, len(items))
		}
	}
}

// FuzzStream checks that no input panics, and that every line is in the stream.
func FuzzStream(f *testing.F) {
	for _, seed := range []string{
		"items:\n- a\n-\n---\n{\"items\":[1,{}]} null [", "%YAML 1.2\n--- &a [*a]\n...\n\t{", "{} {\"items\":", "a\r...\r{",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		breaks := countLines(in) + strings.Count(string(in), "\r") - strings.Count(string(in), "\r\n")
		for d := range Split(in) {
			head, items, _ := d.Items(10)
			for _, part := range append(items, head, d) {
				_, _ = part.Parse() // it may fail, but not panic
				if part.Before > breaks {
					t.Errorf("%q: a document starts after line %d", in, part.Before)
				}
			}
		}
	})
}
