package manual_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/manual"
)

const header = "<!-- runs on: demo -->\n"

func visible(lines string) string { return "```sh\n" + lines + "\n```\n" }
func hidden(lines string) string  { return "<!-- test\n" + lines + "\n-->\n" }

func read(t *testing.T, text string) (manual.Page, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "it's page.md")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return manual.Read(path)
}

func TestReadFindsPlatformAndCommands(t *testing.T) {
	page, err := read(t, "<!-- runs on: kubernetes -->\n# Title\n"+visible("one")+"```bash\nnot run\n```\n"+hidden("two")+
		"````markdown\n"+visible("an example")+"````\n- item\n  ```sh\n  three\n    indented\n  ```\n")
	if want := "one\ntwo\nthree\n  indented\n"; err != nil || page.RunsOn != manual.Kubernetes || page.Commands != want {
		t.Errorf("got platform %q, commands %q, error %v; want kubernetes and %q", page.RunsOn, page.Commands, err, want)
	}
	page, err = read(t, "# Prose\n```bash\nnot run\n```\n")
	if err != nil || page.RunsOn != "" || page.Script != "" {
		t.Errorf("a page without commands: got %+v, %v", page, err)
	}
}

func TestReadRejectsMalformedPages(t *testing.T) {
	for text, want := range map[string]string{
		visible("true"): "page.md:1: the page has commands",
		header:          "page.md:1: the page names a platform",
		"<!-- runs on: mars -->\n" + visible("true"): `page.md:1: unknown platform "mars"`,
		header + "\n```sh\ntrue\n":                   "page.md:3: block is not closed",
		header + "<!-- test\ntrue -->\n":             "page.md:2: block is not closed",
		header + "<!-- test true -->\n":              "page.md:2: <!-- test must be on a line of its own",
	} {
		if _, err := read(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got error %v, want %q", text, err, want)
		}
	}
}

func TestScriptRunsBlocksAndLocatesFailures(t *testing.T) {
	const count = "echo x >> attempts; wc -l < attempts"
	for _, c := range []struct {
		name, page string
		fails      bool
		want       string
	}{
		{"blocks share a shell", visible("A=1\ncat <<END\nhere $A\nEND") + hidden("expect '^here 1$'; expect_not there") + visible("echo again $A"), false, "again 1"},
		{"a command fails", visible("echo before\nfalse\necho after"), true, "before\nPAGE:4: failed\n"},
		{"a pipeline fails", visible("false | cat"), true, "PAGE:3: failed"},
		{"a hidden command fails", visible("true") + hidden("true\ntest a = b"), true, "PAGE:7: failed"},
		{"only the preceding block is matched", visible("echo one") + visible("echo two") + hidden("expect two one"), true, "matches: one\nPAGE:9: failed"},
		{"unwanted output", visible("echo one >&2") + hidden("expect_not two one"), true, "PAGE:6: failed"},
		{"an expected status", hidden("exits 7") + visible("echo denied; (exit 7)\necho after") + hidden("expect denied; expect_not after") + visible("echo next"), false, "next"},
		{"another status", hidden("exits 7") + visible("true"), true, "exit status 0, want 7\nPAGE:7: failed"},
		{"a command is retried", hidden("eventually '"+count+" | grep 2'\neventually test -s attempts") + visible("wc -l < attempts"), false, "\n2\n"},
		{"a command never succeeds", hidden("MANUAL_PATIENCE=0\neventually 'echo why; false'"), true, "why\nstill failing at the deadline: echo why; false\nPAGE:4: failed"},
		{"a block is retried", hidden("retry_until 3") + visible(count+"\ntest $(wc -l < attempts) -gt 1"), false, "\n3\n"},
		{"a block never matches", hidden("MANUAL_PATIENCE=0; retry_until two") + visible("echo one"), true, "matches: two\nPAGE:7: failed"},
		{"a syntax error", visible("true\nfi"), true, "line 4"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			page, err := read(t, header+c.page)
			if err != nil {
				t.Fatal(err)
			}
			command := page.Command(t.Context())
			command.Dir = t.TempDir()
			command.Env = append(os.Environ(), "TMPDIR="+command.Dir)
			out, err := command.CombinedOutput()
			if got := strings.ReplaceAll(string(out), page.Path, "PAGE"); (err != nil) != c.fails || !strings.Contains(got, c.want) {
				t.Errorf("page:\n%s\ngot error %v and output:\n%s\nwant failure %t and %q", c.page, err, got, c.fails, c.want)
			}
		})
	}
}
