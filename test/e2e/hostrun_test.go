//go:build e2e

package e2e

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestWorkloadRunWithoutDemo runs two clusters on one machine, which is a set of namespaces with one user.
func TestWorkloadRunWithoutDemo(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/hostrun.sh")
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "run") // short enough for sockets
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", string(script))
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, []string{"PATH=" + bin("") + ":" + os.Getenv("PATH") + ":/usr/sbin", "XDG_RUNTIME_DIR=" + dir, "ISTHMUS_ENVOY=" + os.Getenv("ISTHMUS_ENVOY")}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, // every process ends with the script
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
	}
	runtime.LockOSThread() // Pdeathsig is per thread
	defer runtime.UnlockOSThread()
	got, err := cmd.Output()
	const want = `port in use: 1
through the gateway: hello
same cluster: hello
itself: hello
from the host without mTLS: denied
client: 7
server: 143
left:
`
	if err != nil || string(got) != want {
		t.Errorf("%v; got:\n%s\nwant:\n%s\nstandard error:\n%s", err, got, want, tail(stderr.String(), 60))
	}
}
