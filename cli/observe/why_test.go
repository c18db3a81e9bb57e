package observe

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/terminal"
)

func TestWhyMentionsDenialsWithoutFailures(t *testing.T) {
	for denied, want := range map[uint64]string{0: "no failures\n", 48: "no failures other than the denied calls above\n"} {
		var text strings.Builder
		stats := []statDoc{{deniedDoc: deniedDoc{Denied: &denied}}}
		whyDoc{List: terminal.NewList("StatList", stats)}.print(&terminal.Printer{Out: &text, Err: &text})
		if !strings.Contains(text.String(), want) {
			t.Errorf("%d denied calls: got %q, want %q in it", denied, text.String(), want)
		}
	}
}
