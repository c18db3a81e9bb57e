package command

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestReadSecretDecodesWhatPowerShellSaves(t *testing.T) {
	const phrase = `"naïve"  horse`
	echo := func(g *Globals) *cobra.Command {
		return &cobra.Command{Use: "echo", RunE: func(*cobra.Command, []string) error {
			secret, err := g.ReadSecret("passphrase", "-")
			g.Printer.Printf("%s", secret)
			return err
		}}
	}
	for name, e := range map[string]encoding.Encoding{
		"UTF-8": unicode.UTF8, "UTF-8 with BOM": unicode.UTF8BOM, "UTF-16": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	} {
		saved, err := e.NewEncoder().String(phrase + "\r\n")
		if err != nil {
			t.Fatal(err)
		}
		if got, code := runCommand(t.Context(), strings.NewReader(saved), echo); got != phrase || code != 0 {
			t.Errorf("%s: got %q and exit code %d, want %q", name, got, code, phrase)
		}
	}
}
