package bugreport

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
)

func runCommand(t *testing.T, config Config, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	streams := command.Config{Out: &out, Err: &errs, Env: func(string) string { return "" }, DefaultSocket: "/nonexistent"}
	code = command.Run(t.Context(), streams, func(g *command.Globals) *cobra.Command { return Command(g, config) }, args)
	return out.String(), errs.String(), code
}

// collectFiles runs the command, and returns the archive's files by their names below its directory.
func collectFiles(t *testing.T, config Config, args ...string) map[string]string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "report.tar.gz")
	if stdout, stderr, code := runCommand(t, config, append(args, "--file", path)...); code != 0 || stdout != path+"\n" {
		t.Fatalf("exit code %d, stdout %q, stderr %q", code, stdout, stderr)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Fatalf("want mode 0600, got %v, %v", info, err)
	}
	zipped, err := gzip.NewReader(bytes.NewReader(must(os.ReadFile(path))))
	if err != nil {
		t.Fatal(err)
	}
	files, archive := map[string]string{}, tar.NewReader(zipped)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		} else if err != nil {
			t.Fatal(err)
		}
		dir, name, _ := strings.Cut(header.Name, "/")
		if !strings.HasPrefix(dir, "isthmus-bug-report-") || !filepath.IsLocal(name) {
			t.Errorf("%s is outside the report's directory", header.Name)
		}
		files[name] = string(must(io.ReadAll(archive)))
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func wantContents(t *testing.T, files map[string]string, want map[string][]string) {
	t.Helper()
	for name, parts := range want {
		for _, part := range parts {
			if !strings.Contains(files[name], part) {
				t.Errorf("%s lacks %q:\n%.2000s\nerrors.txt:\n%s", name, part, files[name], files["errors.txt"])
			}
		}
	}
}

// commands stands in for the other commands. The keys are parts of their command lines.
func commands(outputs map[string]string) func(context.Context, []string, io.Writer, io.Writer) int {
	return func(_ context.Context, args []string, stdout, stderr io.Writer) int {
		for part, text := range outputs {
			if strings.Contains(strings.Join(args, " "), part) {
				_, _ = io.WriteString(stdout, text) // a full buffer records that itself
				return exit.Done
			}
		}
		_, _ = io.WriteString(stderr, "connection refused") // a buffer
		return exit.Unreachable
	}
}

const running = `{"controlPlane": {"version": "1.2.3"}}`

func TestReportIsBoundedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		others := commands(map[string]string{"version": running})
		hanging := func(ctx context.Context, args []string, stdout, stderr io.Writer) int {
			if !strings.Contains(strings.Join(args, " "), "version") {
				<-release // ignores its context
			}
			return others(ctx, args, stdout, stderr)
		}
		wantContents(t, collectFiles(t, Config{Run: hanging}, "--timeout=30s"), map[string][]string{
			"cluster/version.json": {"1.2.3"},
			"errors.txt":           {"cluster/check.txt: timed out", "cluster/heap.txt: omitted, because --timeout had passed"},
		})
	})
}

func TestReportIsBoundedInSize(t *testing.T) {
	var proxies []string
	for i := range 4 {
		proxies = append(proxies, fmt.Sprintf(`{"instance": "shop/web-%d", "kind": "sidecar", "connected": true}`, i))
	}
	proxies = append(proxies, `{"instance": "../../web-9", "kind": "sidecar", "connected": true, "nack": "bad route"}`)
	files := collectFiles(t, Config{Run: commands(map[string]string{
		"version":      running,
		"proxy status": `{"items": [` + strings.Join(proxies, ",") + `]}`,
		"events":       strings.Repeat("an old line\n", 3*maxText/12) + "the last line\n",
		"get all":      `"` + strings.Repeat("x", maxDocument) + `"`,
		"config all":   `{"cut off": `,
		"config endp":  "healthy",
	})}, "--proxies=2")
	if n := len(files["cluster/events.txt"]); n > maxText+100 {
		t.Errorf("events.txt has %d bytes", n)
	}
	wantContents(t, files, map[string][]string{
		"cluster/events.txt":                       {"[earlier lines omitted]\nan old line\n", "the last line"},
		"web-9/endpoints.txt":                      {"healthy"},
		"cluster/proxies/shop/web-0/endpoints.txt": {"healthy"},
		"errors.txt": {
			"resources.json: omitted, because it exceeds 16 MiB", "3 of 5 omitted", "web-0/config.json: omitted, because it cannot be parsed",
		},
	})

	r, document := &report{}, make([]byte, maxDocument)
	for i := range 5 {
		r.add(fmt.Sprint(i), document)
	}
	if r.size != maxReport || len(r.failures) != 1 {
		t.Errorf("the report has %d bytes and the failures %q", r.size, r.failures)
	}
}

func TestUnwritablePathFailsBeforeCollecting(t *testing.T) {
	for _, path := range []string{t.TempDir(), filepath.Join(t.TempDir(), "missing", "report.tar.gz")} {
		if _, stderr, code := runCommand(t, Config{}, "--file", path); code != exit.Failed || !strings.Contains(stderr, "--file") {
			t.Errorf("%s: exit code %d, %s", path, code, stderr)
		}
	}
}
