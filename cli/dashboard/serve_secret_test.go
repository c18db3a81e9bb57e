package dashboard

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/command"
)

func TestReplacedClientSecretIsUsed(t *testing.T) {
	g, log := &command.Globals{}, slog.New(slog.DiscardHandler)
	g.In = strings.NewReader("piped\n")
	file := filepath.Join(t.TempDir(), "secret")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := clientSecret(g, file, log); err == nil {
		t.Error("a missing file is accepted at startup")
	}
	write("first\n")
	open := func(name string) func() string {
		current, err := clientSecret(g, name, log)
		if err != nil {
			t.Fatal(err)
		}
		return current
	}
	current := open(file)
	for text, want := range map[string]string{"second\n": "second", "": "first"} {
		write(text)
		if got := current(); got != want {
			t.Errorf("with %q in the file, the secret is %q, want %q", text, got, want)
		}
	}
	if got := open("-")(); got != "piped" {
		t.Errorf("the secret from standard input is %q", got)
	}
}
