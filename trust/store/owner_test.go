//go:build unix

package store

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestKeyOfAnotherUserIsRejected(t *testing.T) {
	path := t.TempDir() + "/root.key"
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	info, err := os.Lstat(path)
	if err != nil {
		t.Fatal(err)
	}
	info.Sys().(*syscall.Stat_t).Uid++ // chown would need root
	if err := check(path, info, 0, 0o600); err == nil || !strings.Contains(err.Error(), "belongs to user") {
		t.Errorf("got %v, want the owner rejected", err)
	}
}
