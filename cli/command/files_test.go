package command

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/internal/exit"
)

// runCommand runs a command, and returns what it printed and its exit code.
func runCommand(ctx context.Context, in io.Reader, build func(*Globals) *cobra.Command, args ...string) (string, int) {
	var out strings.Builder
	code := Run(ctx, Config{In: in, Out: &out, Err: &out, Env: func(string) string { return "" }}, build, append([]string{}, args...))
	return out.String(), code
}

// listFiles builds a command that prints the names of the files that it reads, up to 1 MiB, and its timeout.
func listFiles(g *Globals) *cobra.Command {
	var selected Files
	c := &cobra.Command{Use: "list", RunE: func(c *cobra.Command, args []string) error {
		files, err := selected.Read(c, g, args, 1<<20)
		for _, f := range files {
			g.Printer.Printf("%s|", f.Name)
		}
		if err == nil {
			g.Printer.Printf("%v", g.Timeout)
		}
		return err
	}}
	selected.AddFlags(c)
	return c
}

func TestFilesAreSelectedAsInKubectl(t *testing.T) {
	t.Chdir(t.TempDir())
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, size := range map[string]int{
		"a.yaml": 0, "b.yaml": 0, "-x.yaml": 0, "c, d é.yml": 0, "[p]*/a.json": 0, "p/a.json": 0, "half": 1 << 19, "more": 1<<19 + 1, "huge": 1<<20 + 1,
		"tree/a.yaml": 0, "tree/notes.txt": 0, "tree/dir.yaml/b.yml": 0, "tree/sub/c.json": 0, "deep/er/a.yaml": 0,
	} {
		must(os.MkdirAll(filepath.Dir(name), 0o700))
		must(os.WriteFile(name, make([]byte, size), 0o600))
	}
	for link, target := range map[string]string{"link": "p", "tree/loop": ".", "tree/z.yaml": "../b.yaml", "tree/sub/same.yaml": "../a.yaml", "deep/er/gone.yaml": "none"} {
		must(os.Symlink(target, link))
	}
	for _, c := range []struct {
		why  string
		args []string
		want string
	}{
		{"repeated -f, then arguments", []string{"-f", "b.yaml", "a.yaml", "-f", "-"}, "b.yaml|-|a.yaml|30s"},
		{"a leading dash", []string{"-f", "-x.yaml"}, "-x.yaml|30s"},
		{"commas in a name", []string{"-f", "c, d é.yml"}, "c, d é.yml|30s"},
		{"commas between names", []string{"-f", "a.yaml,p"}, "a.yaml|p/a.json|30s"},
		{"a missing name after a comma", []string{"-f", "a.yaml,none"}, "open none: no such file"},
		{"glob characters in a name", []string{"-f", "[p]*"}, "[p]*/a.json|30s"},
		{"a glob pattern", []string{"-f", "?.yaml"}, "a.yaml|b.yaml|30s"},
		{"a directory", []string{"-f", "tree"}, "tree/a.yaml|tree/z.yaml|30s"},
		{"-R reads each file once and follows no loop", []string{"-Rf", "tree", "b.yaml"}, "pass it with -f\ntree/a.yaml|tree/dir.yaml/b.yml|tree/sub/c.json|tree/z.yaml|30s"},
		{"a link to a directory", []string{"-f", "link"}, "link/a.json|30s"},
		{"a broken link", []string{"-Rf", "deep"}, "open deep/er/gone.yaml: no such file"},
		{"only subdirectories", []string{"-f", "deep"}, "add -R"},
		{"large input extends the timeout", []string{"half"}, "half|1m30s"},
		{"but not --timeout", []string{"half", "--timeout", "5s"}, "half|5s"},
		{"a file over the limit", []string{"huge"}, "huge is larger than 1 MiB\nisthmus: hint: split"},
		{"files over the limit", []string{"half", "more"}, "together are larger than 1 MiB\nisthmus: hint: split"},
	} {
		if got, _ := runCommand(t.Context(), strings.NewReader(""), listFiles, c.args...); !strings.Contains(got, c.want) {
			t.Errorf("%s: %q printed %q, want %q", c.why, c.args, got, c.want)
		}
	}
}

func TestFirstSignalEndsReadingAndComputing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, silent := io.Pipe()
		defer silent.Close()
		busy := func(*Globals) *cobra.Command {
			return Interruptible(&cobra.Command{Use: "busy", RunE: func(*cobra.Command, []string) error {
				_, err := io.ReadAll(in) // ignores the context, as a computation does
				return err
			}})
		}
		for name, build := range map[string]func(*Globals) *cobra.Command{"reading": listFiles, "computing": busy} {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, cancel)
			if out, code := runCommand(ctx, in, build, "-"); code != exit.Interrupted || out != "isthmus: error: interrupted\n" {
				t.Errorf("%s: exit code %d and output %q, want %d", name, code, out, exit.Interrupted)
			}
		}
	})
}

func TestLargeInputDefersGarbageCollection(t *testing.T) {
	var globals *Globals
	build := func(g *Globals) *cobra.Command {
		globals = g
		return listFiles(g)
	}
	if out, code := runCommand(t.Context(), strings.NewReader(strings.Repeat("#\n", 1<<19)), build, "-"); code != 0 {
		t.Fatal(out)
	}
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	if stats.NextGC < 32<<20 {
		t.Errorf("the next collection starts at %d bytes, want at least 32 MiB", stats.NextGC)
	}
	runtime.KeepAlive(globals)
}
