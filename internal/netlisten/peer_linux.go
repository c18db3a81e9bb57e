package netlisten

import (
	"errors"
	"net"
	"os/user"
	"strconv"

	"golang.org/x/sys/unix"
)

// PeerUser returns the user ID of the process at the other end of a socket.
func PeerUser(socket *net.UnixConn) (uint32, error) {
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, err
	}
	var process *unix.Ucred
	var failed error
	err = raw.Control(func(fd uintptr) { process, failed = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(err, failed); err != nil {
		return 0, err
	}
	return process.Uid, nil
}

// UserName returns the audit log's name for a user of this machine.
func UserName(uid uint32) string {
	id := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(id); err == nil {
		return "unix:" + u.Username
	}
	return "unix:" + id
}
