package netlisten

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"isthmus.dev/isthmus/internal/hint"
)

// This file creates Unix sockets that only their owner can connect to, and identifies their clients.

// Private listens at path with mode 0600. No other user can connect at any time, whatever the umask is.
// A socket that exists is replaced only if no process listens on it. Closing the listener leaves the file, which may be a
// successor's by then.
func Private(path string) (*net.UnixListener, error) {
	if len(path) > 107 {
		return nil, hint.Wrap(fmt.Errorf("socket path %s is %d bytes long (limit 107)", path, len(path)), "set --run to a shorter path")
	}
	if err := removeStale(path); err != nil {
		return nil, err
	}
	// Linux creates the file with the mode of the unbound socket, less the umask.
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var chmod error
		err := raw.Control(func(fd uintptr) { chmod = syscall.Fchmod(int(fd), 0o600) })
		return errors.Join(err, chmod)
	}}
	l, err := config.Listen(context.Background(), "unix", path)
	if err != nil {
		return nil, hint.Wrapf(fmt.Errorf("create socket: %w", err), "make %s a directory that this user can write to", filepath.Dir(path))
	}
	// A umask may have removed the owner's permissions, and sandboxed kernels may ignore the mode above.
	info, err := os.Stat(path)
	if err == nil && info.Mode().Perm() != 0o600 {
		err = os.Chmod(path, 0o600)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	listener := l.(*net.UnixListener)
	listener.SetUnlinkOnClose(false)
	return listener, nil
}

// removeStale removes the socket at path, unless a process listens on it.
func removeStale(path string) error {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("check socket %s: %w", path, err)
	}
	if info.Mode().Type() != fs.ModeSocket {
		return hint.Wrapf(fmt.Errorf("%s exists and is not a socket", path), "remove %s, or set --run to another directory", path)
	}
	conn, err := net.DialTimeout("unix", path, time.Second)
	if err == nil {
		conn.Close()
	}
	if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, fs.ErrNotExist) {
		return hint.Wrap(hint.Code(fmt.Errorf("socket %s is in use by another process", path), "socket_in_use"),
			"stop that process, or set --run to another directory")
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return hint.Wrapf(fmt.Errorf("replace socket: %w", err), "make %s a directory that this user can write to", filepath.Dir(path))
	}
	return nil
}
