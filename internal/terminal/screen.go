package terminal

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"unicode/utf8"

	"golang.org/x/term"
)

// This file writes what a person watches: lines that stay, and below them a table that is drawn anew.

// plainWidth is that of tables where no terminal says how wide it is.
const plainWidth = 140

// Screen is where something is shown for a while. On a terminal the table stays below what is said; elsewhere lines follow
// each other and hold no escapes.
type Screen struct {
	// Live is whether the table is drawn at all.
	Live bool
	// Color is whether the reader wants colour.
	Color bool
	out   io.Writer

	mu    sync.Mutex
	table []string // what stands below, guarded by mu
}

// NewScreen redraws only where a person looks: on a terminal that understands it, outside of continuous integration.
func NewScreen(out io.Writer, env func(string) string) *Screen {
	live := IsTerminal(out) && env("TERM") != "dumb" && env("CI") == ""
	return &Screen{out: out, Live: live, Color: live && WantsColor(out, env)}
}

// Size is the terminal's, in characters; elsewhere a fixed width and no height.
func (s *Screen) Size() (width, height int) {
	if f, ok := s.out.(*os.File); ok && s.Live {
		if columns, rows, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
			// A line as wide as the terminal would wrap on some.
			return columns - 1, rows
		}
		return 79, 24
	}
	return plainWidth, 0
}

// Say writes lines above the table.
func (s *Screen) Say(lines ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.write(s.erase() + joined(lines) + drawn(s.table))
}

// Show replaces the table on a terminal. Elsewhere it does nothing.
func (s *Screen) Show(table []string) {
	if !s.Live {
		return
	}
	if _, height := s.Size(); len(table) >= height && height > 1 {
		table = table[:height-1]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	text := s.erase() + drawn(table)
	s.table = table
	s.write(text)
}

// Keep leaves the table where it is: what is said from now on comes below.
func (s *Screen) Keep() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table = nil
}

// erase goes to where the table begins and clears what follows.
func (s *Screen) erase() string {
	if len(s.table) == 0 {
		return ""
	}
	return fmt.Sprintf("\r\x1b[%dA\x1b[J", len(s.table))
}

// write ignores what a terminal that went away answers: the demo is taken down by other means.
func (s *Screen) write(text string) { _, _ = io.WriteString(s.out, text) }

// drawn are lines that the terminal cuts at its edge: one that went on below would count as two when they are erased.
func drawn(table []string) string {
	if len(table) == 0 {
		return ""
	}
	return "\x1b[?7l" + joined(table) + "\x1b[?7h"
}

func joined(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return strings.Join(lines, "\n") + "\n"
}

// Title is a line with a rule to the width.
func Title(text string, width int) string {
	line := "── " + text + " "
	if n := width - utf8.RuneCountInString(line); n > 0 {
		return line + strings.Repeat("─", n)
	}
	return string([]rune(line)[:width])
}

// Bold stands out on a terminal in colour.
func (s *Screen) Bold(text string) string {
	if !s.Color {
		return text
	}
	return "\x1b[1m" + text + "\x1b[0m"
}
