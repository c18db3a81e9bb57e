package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"
)

const released = `package p
const api = "/ui/"
type doc struct { Name string ` + "`json:\"name\"`; Age int `json:\"age,omitempty\"`" + ` }
var requests = "isthmus_requests_total"
func f() { mux.HandleFunc("GET "+api+"stream", nil) }`

func TestRemovalsAreReportedAndAdditionsAreNot(t *testing.T) {
	lines := func(source string) []string {
		file, err := parser.ParseFile(token.NewFileSet(), "p.go", source, 0)
		if err != nil {
			t.Fatal(err)
		}
		return packageLines([]*ast.File{file})
	}
	for _, c := range []struct{ why, from, to, gone string }{
		{"a renamed type", "type doc", "type person", ""},
		{"an added field", "struct {", "struct { ID int `json:\"id\"`;", ""},
		{"a renamed field", `"age,`, `"years,`, "json age name"},
		{"a renamed metric", "requests_total", "calls_total", "metric isthmus_requests_total"},
		{"a moved route", "/ui/", "/web/", "route GET /ui/stream"},
	} {
		if got := strings.Join(missing(lines(released), lines(strings.Replace(released, c.from, c.to, 1))), "\n"); got != c.gone {
			t.Errorf("%s: reported %q, want %q", c.why, got, c.gone)
		}
	}
}

func TestHelpGivesCommandsAndFlags(t *testing.T) {
	flags, children := parseHelp(`Manages clusters:
  --not-a-flag

Usage:
  isthmus cluster [command]

Examples:
  isthmus cluster list

Available Commands:
  help        Help
  list        Show clusters

Flags:
  -h, --help      help
  -w, --watch     follow changes

Global Flags:
      --admin string   socket
`, false)
	if diff := cmp.Diff([][]string{{"-w", "--watch"}, {"list"}}, [][]string{flags, children}); diff != "" {
		t.Errorf("flags and commands (-want +got):\n%s", diff)
	}
}

func TestListHasOnlyWhatTheManualShows(t *testing.T) {
	pages, err := readManual(fstest.MapFS{
		"cli.md":    {Data: []byte("`isthmus check --wait` prints `.items[].name` for each age. See /api/traces/ID and isthmus_up_total.")},
		"notes.txt": {Data: []byte("isthmus wait")},
	})
	if err != nil {
		t.Fatal(err)
	}
	got := pages.shown([]string{
		"command isthmus check", "command isthmus wait",
		"flag isthmus check --wait", "flag isthmus check --wai", "flag isthmus wait --wait",
		"json age items name", "json age",
		"route GET /api/traces/{id}", "route POST /validate",
		"metric isthmus_up_total", "metric isthmus_down_total",
	})
	want := []string{
		"command isthmus check", "flag isthmus check --wait", "json items name", "route GET /api/traces/{id}", "metric isthmus_up_total",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("interfaces (-want +got):\n%s", diff)
	}
}

func TestHelpOfAParentDescribesNoCommand(t *testing.T) {
	const group = "Usage:\n  isthmus spiffe [flags]\n  isthmus spiffe [command]\n\nAliases:\n  spiffe, federation\n"
	const leaf = "Usage:\n  isthmus spiffe link NAME [flags]\n"
	for _, c := range []struct {
		help, command string
		want          bool
	}{
		{group, "isthmus federation", true},
		{leaf, "isthmus federation link", true},
		{group, "isthmus federation gone", false},
		{group, "isthmus spiffe federation", false},
		{leaf, "isthmus federation link gone", false},
	} {
		if got := describes(c.help, strings.Fields(c.command)); got != c.want {
			t.Errorf("describes(%q, %s) = %v, want %v", c.help, c.command, got, c.want)
		}
	}
}
