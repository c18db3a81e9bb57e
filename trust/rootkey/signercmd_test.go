package rootkey

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func script(t *testing.T, body string) Program {
	t.Helper()
	path := filepath.Join(t.TempDir(), "my signer")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return Program(path)
}

func TestSignPassesItsInputUnchanged(t *testing.T) {
	got, err := script(t, `printf '%s|' "$@"; cat`).Sign(t.Context(), "$HOME *", []byte("\x00digest\n"))
	if want := "sign|$HOME *|\x00digest\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestCreateExplainsFailures(t *testing.T) {
	for body, want := range map[string]string{
		"echo 'token is locked' >&2; exit 3": `exit status 3: "token is locked"`,
		"echo Created key 7":                 "invalid key ID",
		"echo key-7":                         "public-key key-7 printed no public key",
		"head -c 100000 /dev/zero":           "printed more than 4096 bytes",
	} {
		if _, _, err := script(t, body).Create(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", body, err, want)
		}
	}
}

func TestCancellationEndsChildProcesses(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	program, result := script(t, `sleep 3600 >"$2" & wait`), make(chan error, 1)
	go func() { _, err := program.Sign(ctx, path, nil); result <- err }()
	fifo, err := os.Open(path) // returns when the child has opened it
	cancel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(fifo); errors.Join(err, fifo.Close()) != nil { // returns when the child has ended
		t.Fatal(err)
	}
	if err := <-result; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the cancellation", err)
	}
}
