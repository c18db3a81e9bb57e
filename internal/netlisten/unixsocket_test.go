package netlisten

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"isthmus.dev/isthmus/internal/hint"
)

func TestListenReplacesOnlyStaleSockets(t *testing.T) {
	t.Chdir(t.TempDir()) // keeps the paths short
	path := "admin.sock"
	first, err := Private(path)
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 || info.Mode().Type() != os.ModeSocket {
		t.Errorf("%v, %v; want a socket of mode 0600", info, err)
	}
	if entries, err := os.ReadDir(filepath.Dir(path)); err != nil || len(entries) != 1 {
		t.Errorf("left beside the socket: %v, %v", entries, err)
	}
	go func() {
		for {
			conn, err := first.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	if _, err := Private(path); hint.CodeOf(err) != "socket_in_use" {
		t.Errorf("a socket in use: %v", err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second, err := Private(path)
	if err != nil {
		t.Fatalf("a socket that was left behind: %v", err)
	}
	defer second.Close()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	file := "file"
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file, "/tmp/" + strings.Repeat("x", 110), "/no/such/folder/a.sock"} {
		if _, err := Private(path); err == nil || hint.Of(err) == "" {
			t.Errorf("%s: %v, hint %q", path, err, hint.Of(err))
		}
	}
}
