package tcpconn

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file reads and writes non-blocking descriptors without telling Go's scheduler.
//
// An ordinary system call wakes the runtime's monitor thread, which then polls until the process is idle again. In an agent,
// that costs more than a small read or write. The monitor also preempts goroutines, so a loop that may never wait must use
// ordinary calls.

// ReadNow is unix.Read.
func ReadNow(fd int, p []byte) (int, error) { return call(unix.SYS_READ, fd, p) }

// WriteNow is unix.Write.
func WriteNow(fd int, p []byte) (int, error) { return call(unix.SYS_WRITE, fd, p) }

func call(number uintptr, fd int, p []byte) (int, error) {
	n, _, errno := unix.RawSyscall(number, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}
