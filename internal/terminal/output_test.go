package terminal_test

import (
	"bytes"
	"os"
	"strings"
	"testing"

	term "isthmus.dev/isthmus/internal/terminal"
)

func TestGridAligns(t *testing.T) {
	for _, color := range []bool{false, true} {
		var out, errs bytes.Buffer
		p := &term.Printer{Out: &out, Err: &errs, Color: color}
		g := term.NewGrid("NAME", "STATE", "X")
		g.Cells(term.Cell{Text: "größe"}, term.Cell{Text: "ready", Color: term.Green}, term.Cell{})
		g.Row("b", "", "two\nlines\x1b[2J")
		g.Print(p, "nothing")
		want := "NAME   STATE  X\ngröße  ready  -\nb      -      two lines?[2J\n"
		got := out.String()
		if color {
			if !strings.Contains(got, "\x1b[32mready\x1b[0m") {
				t.Errorf("no green in %q", got)
			}
			got = strings.NewReplacer("\x1b[32m", "", "\x1b[0m", "").Replace(got)
		}
		if got != want || errs.Len() > 0 {
			t.Errorf("color %v: got\n%s%s\nwant\n%s", color, got, errs.String(), want)
		}
	}
}

func TestEmptyGridKeepsStdoutEmpty(t *testing.T) {
	var out, errs bytes.Buffer
	term.NewGrid("NAME").Print(&term.Printer{Out: &out, Err: &errs}, "no clusters")
	if out.String() != "" || errs.String() != "no clusters\n" {
		t.Errorf("stdout %q, stderr %q", out.String(), errs.String())
	}
}

func TestColorOnlyForPeople(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	file, err := os.Create(t.TempDir() + "/out")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	tests := []struct {
		why  string
		out  *os.File
		env  map[string]string
		want bool
	}{
		{"a terminal", terminal, nil, true},
		{"a file", file, nil, false},
		{"the user wants none (no-color.org)", terminal, map[string]string{"NO_COLOR": "1"}, false},
		{"a terminal that has none", terminal, map[string]string{"TERM": "dumb"}, false},
	}
	for _, test := range tests {
		t.Run(test.why, func(t *testing.T) {
			if got := term.WantsColor(test.out, func(name string) string { return test.env[name] }); got != test.want {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}

func TestPrintFormats(t *testing.T) {
	doc := map[string]string{"host": "a<b&c"}
	for format, want := range map[term.Format]string{
		term.JSON:  `{"host":"a<b&c"}` + "\n",
		term.YAML:  "host: a<b&c\n",
		term.Name:  "service/a\nservice/b\n",
		term.Table: "for people\n",
		term.Wide:  "for people\n",
	} {
		var out bytes.Buffer
		p := &term.Printer{Out: &out, Err: &out, Format: format}
		if err := p.Print(term.View{Doc: doc, Names: []string{"service/a", "service/b"}, Text: func(p *term.Printer) { p.Printf("for people\n") }}); err != nil {
			t.Fatal(err)
		}
		if out.String() != want {
			t.Errorf("%s: got %q, want %q", format, out.String(), want)
		}
	}
}

func TestGridDropsOptionalColumnsOnlyToFit(t *testing.T) {
	for _, c := range []struct {
		format term.Format
		name   int
		want   string
	}{
		{term.Table, 99, "NAME FIRST SECOND LAST"}, {term.Table, 100, "NAME FIRST LAST"}, {term.Table, 200, "NAME LAST"},
		{term.Wide, 200, "NAME FIRST SECOND LAST"},
	} {
		var out strings.Builder
		grid := term.NewGrid("NAME", "FIRST", "SECOND", "LAST").Optional("SECOND", "FIRST")
		grid.Row(strings.Repeat("n", c.name), "1", "2", "3")
		grid.Print(&term.Printer{Out: &out, Format: c.format}, "")
		header, _, _ := strings.Cut(out.String(), "\n")
		if got := strings.Join(strings.Fields(header), " "); got != c.want {
			t.Errorf("-o %s with a name of %d characters has the columns %q, want %q", c.format, c.name, got, c.want)
		}
	}
}
