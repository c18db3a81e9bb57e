package terminal

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"isthmus.dev/isthmus/test/kit/golden"
)

func TestScreenRedrawsBelowWhatIsSaid(t *testing.T) {
	var out bytes.Buffer
	s := &Screen{out: &out, Live: true}
	s.Say("one")
	s.Show([]string{"table 1", "row"})
	s.Say("two")
	s.Show([]string{"table 2"})
	s.Show([]string{"table 3"})
	s.Keep()
	s.Say("three")
	golden.Compare(t, "testdata/screen.txt", []byte(strings.NewReplacer("\x1b", "<ESC>", "\r", "<CR>").Replace(out.String())))
}

func TestWithoutATerminalThereAreNoEscapes(t *testing.T) {
	var out bytes.Buffer
	s := NewScreen(&out, func(string) string { return "" })
	s.Say(s.Bold("one"))
	s.Show([]string{"table"})
	s.Say("two")
	if got := out.String(); got != "one\ntwo\n" {
		t.Errorf("%q, want the two lines alone", got)
	}
}

func TestWhereToRedraw(t *testing.T) {
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	for _, tc := range []struct {
		reason      string
		env         map[string]string
		live, color bool
	}{
		{"a person's terminal", map[string]string{"TERM": "xterm"}, true, true},
		{"without colour", map[string]string{"TERM": "xterm", "NO_COLOR": "1"}, true, false},
		{"one that knows no escapes", map[string]string{"TERM": "dumb"}, false, false},
		{"a terminal nobody looks at", map[string]string{"TERM": "xterm", "CI": "true"}, false, false},
	} {
		s := NewScreen(terminal, func(name string) string { return tc.env[name] })
		if s.Live != tc.live || s.Color != tc.color {
			t.Errorf("%s: live %v, colour %v; want %v, %v", tc.reason, s.Live, s.Color, tc.live, tc.color)
		}
	}
}

func TestTitleFills(t *testing.T) {
	for width, want := range map[int]string{10: "── ab ────", 4: "── a"} {
		if got := Title("ab", width); got != want {
			t.Errorf("title of %d: %q, want %q", width, got, want)
		}
	}
}
