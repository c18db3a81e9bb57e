package health

import (
	"errors"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/api/workloadpb"
)

// denySockets makes socket(2) fail in this thread with the error that SELinux gives.
func denySockets() error {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_SOCKET, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EACCES)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return errno
	}
	return nil
}

type emptyXDS struct{ XDS }

func (emptyXDS) Behind() []string               { return nil }
func (emptyXDS) MovedSlots() ([]string, uint64) { return nil, 0 }
func (emptyXDS) Secrets() *workloadpb.Secrets   { return &workloadpb.Secrets{} }

func TestReportSaysWhySockDiagIsMissing(t *testing.T) {
	report := func() string {
		cfg := Config{XDS: emptyXDS{}, InUse: func() (_, _ []string) { return nil, nil }}
		return New(cfg).compose(errors.New("starting")).GetSockDiagError()
	}
	if got := report(); got != "" {
		t.Errorf("with sock_diag: got %q", got)
	}
	runtime.LockOSThread() // never unlocked, so the thread and its filter end with the test
	if err := denySockets(); err != nil {
		t.Fatal(err)
	}
	if got := report(); !strings.Contains(got, "permission denied") {
		t.Errorf("without sock_diag: got %q", got)
	}
}
