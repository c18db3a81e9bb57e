package telemetry

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh/traffic"
)

// diskEnv names the folder in which TestFullDisk, run again in a mount namespace of its own, has its small disk.
const diskEnv = "ISTHMUS_TEST_DISK"

// listener is a control plane that is told of signals.
type listener chan *workloadpb.SignalsRequest

func (l listener) Tell(_ context.Context, r *workloadpb.SignalsRequest, _ ...grpc.CallOption) (*workloadpb.SignalsResponse, error) {
	l <- r
	return &workloadpb.SignalsResponse{}, nil
}

// TestFullDisk: where an access log's disk is full, calls are missing, which is counted and told; once there is room again lines are whole.
func TestFullDisk(t *testing.T) {
	dir := os.Getenv(diskEnv)
	if dir == "" {
		self, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		c := exec.Command(self, "-test.run=^TestFullDisk$")
		c.Env = append(os.Environ(), diskEnv+"="+t.TempDir())
		c.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}, GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		}
		if out, err := c.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	if err := syscall.Mount("disk", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Fatal(err)
	}
	ballast, path := filepath.Join(dir, "ballast"), filepath.Join(dir, "log")
	if err := os.WriteFile(ballast, make([]byte, 48<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	tell, line := teller(t), strings.Repeat("a", 999)
	logs, _ := tell.logsOf([2]*workloadpb.TelemetrySide{{Logs: []*workloadpb.AccessLog{{File: path, Text: line}}}})
	w := tell.open(logs[0])
	defer w.close()
	// give hands over calls until enough says so.
	give := func(what string, enough func() bool) {
		t.Helper()
		for late := time.Now().Add(30 * time.Second); !enough(); time.Sleep(time.Millisecond) {
			if time.Now().After(late) {
				t.Fatalf("%s: %d calls are written, %d lost", what, tell.lines.written.Load(), tell.lines.lost.Load())
			}
			tell.entries.hand(call("/", traffic.Source), nil)
		}
	}
	give("a full disk loses calls", func() bool { return tell.lines.lost.Load() > 3 })
	heard := make(listener, 100)
	go func() { _ = tell.signals.Tell(t.Context(), heard) }()
	if r := <-heard; r.GetUnwritten() == 0 || !strings.Contains(r.GetUnwrittenWhy(), "no space left") {
		t.Errorf("the control plane is told %v", r)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	full := tell.lines.written.Load()
	give("there is room again", func() bool { return tell.lines.written.Load() > full+3 })
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	torn := 0
	for _, l := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		if l != line {
			torn++
		}
	}
	if torn != 1 { // 16 KiB are no whole number of lines
		t.Errorf("%d lines are not whole, want the one that the disk had no room for", torn)
	}
}
