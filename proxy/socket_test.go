//go:build integration

package proxy

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/proxy/proxytest"
)

func TestSocketIsPrivateFromCreation(t *testing.T) {
	dir := t.TempDir()
	changes := proxytest.Must(unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC))(t)
	defer unix.Close(changes)
	proxytest.Must(unix.InotifyAddWatch(changes, dir, unix.IN_ATTRIB))(t)

	path := filepath.Join(dir, "s")
	defer proxytest.Must(listen(path))(t).Close()
	if mode := proxytest.Must(os.Stat(path))(t).Mode().Perm(); mode != 0o600 {
		t.Errorf("mode %o, want 600", mode)
	}
	if _, err := unix.Read(changes, make([]byte, 4096)); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("the socket's mode was changed after it was created (read: %v)", err)
	}
}
