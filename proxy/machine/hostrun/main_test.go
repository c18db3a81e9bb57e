package hostrun

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

// roleEnv makes the test binary play another part than that of the test runner.
const roleEnv = "HOSTRUN_TEST_ROLE"

func TestMain(m *testing.M) {
	Main()
	if os.Getenv(roleEnv) == "job" {
		os.Exit(runJob(os.Args[1:]))
	}
	os.Exit(m.Run())
}

// isolated runs the rest of a test as root of new user and network namespaces, in another process.
func isolated(t *testing.T, test func()) {
	t.Helper()
	if os.Getenv(roleEnv) == t.Name() {
		test()
		return
	}
	t.Parallel()
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=2m")
	cmd.Env = append(os.Environ(), roleEnv+"="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}, GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
	}
	runtime.LockOSThread() // Pdeathsig is per thread
	defer runtime.UnlockOSThread()
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Errorf("in its own namespaces: %v\n%s", err, out)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
