package textfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTrailingCommentIsReportedWithItsLine(t *testing.T) {
	for _, c := range []struct{ line, options, want string }{ // options are what systemd makes of the line
		{`ISTHMUS_OPTIONS="--listen :15012" # for proxies`, "--listen :15012# for proxies", "a.conf: line 2"},
		{"ISTHMUS_OPTIONS=--listen :15012 ; it's TLS\r", "--listen :15012 ; it's TLS", "a.conf: line 2"},
		{`ISTHMUS_OPTIONS="--root-key pkcs11:token=a;object=b#1"`, "--root-key pkcs11:token=a;object=b#1", "<nil>"},
		{`#ISTHMUS_OPTIONS="--name a" #1`, "--name b#1", "<nil>"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "a.conf"), []byte("# Options\n"+c.line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(check(dir, c.options)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.line, got, c.want)
		}
	}
}
