// Package unixsocket creates Unix sockets that only their owner can connect to.
package unixsocket

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
)

// Listen listens at path with mode 0600. No other user can connect at any time, whatever the umask is.
// Closing the listener removes the file.
func Listen(path string) (*net.UnixListener, error) {
	// Linux creates the file with the mode of the unbound socket, less the umask.
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var chmod error
		err := raw.Control(func(fd uintptr) { chmod = syscall.Fchmod(int(fd), 0o600) })
		return errors.Join(err, chmod)
	}}
	l, err := config.Listen(context.Background(), "unix", path)
	if err != nil {
		return nil, err
	}
	// A umask may have removed the owner's permissions, and sandboxed kernels may ignore the mode above.
	info, err := os.Stat(path)
	if err == nil && info.Mode().Perm() != 0o600 {
		err = os.Chmod(path, 0o600)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l.(*net.UnixListener), nil
}
