//go:build long

// Package machines tests the Debian package on machines that run systemd, and wraps hack/machines, which provides them.
// The tests need root. Run them with make test-machines.
package machines

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// patience limits each command, and each wait for a condition.
const patience = 5 * time.Minute

// Network is a bridge and the machines on it. They are removed when the test ends or its process is killed.
type Network struct {
	repository string
	state      string
}

// NewNetwork returns a network without machines.
func NewNetwork(t testing.TB) *Network {
	t.Helper()
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		t.Fatalf("find the repository: %v", err)
	}
	n := &Network{repository: filepath.Dir(strings.TrimSpace(string(module))), state: filepath.Join(t.TempDir(), "machines")}
	t.Cleanup(func() { n.must(t, "down") })
	return n
}

// Result is the outcome of a command.
type Result struct {
	Stdout, Stderr string // without surrounding white space
	Code           int    // the exit code; -1 if the command did not start or was killed
}

// String formats the result for a test's failure message.
func (r Result) String() string {
	return fmt.Sprintf("exit code %d\n%s\n%s", r.Code, r.Stdout, r.Stderr)
}

// call runs machines.sh.
func (n *Network) call(stdin string, args ...string) Result {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	args = append([]string{"--state", n.state, "--owner", strconv.Itoa(os.Getpid())}, args...)
	cmd := exec.CommandContext(ctx, filepath.Join(n.repository, "hack/machines/machines.sh"), args...)
	var stdout, stderr strings.Builder
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = strings.NewReader(stdin), &stdout, &stderr, 5*time.Second
	var exit *exec.ExitError
	if err := cmd.Run(); err != nil && !errors.As(err, &exit) {
		stderr.WriteString(err.Error())
	}
	return Result{Stdout: strings.TrimSpace(stdout.String()), Stderr: strings.TrimSpace(stderr.String()), Code: cmd.ProcessState.ExitCode()}
}

func (n *Network) must(t testing.TB, args ...string) {
	t.Helper()
	if result := n.call("", args...); result.Code != 0 {
		t.Fatalf("machines.sh %s: %s", strings.Join(args, " "), result)
	}
}

// Machine is a running Debian 12 machine. Its methods take the test or subtest that they fail.
type Machine struct {
	Name    string
	Address string // IPv4, in a /24
	network *Network
}

// Up boots a machine. The options are those of machines.sh up. If the test fails, the end of the machine's journal is logged.
func (n *Network) Up(t testing.TB, name, address string, options ...string) *Machine {
	t.Helper()
	n.must(t, append([]string{"up", name, "--address", address + "/24"}, options...)...)
	m := &Machine{Name: name, Address: address, network: n}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("journal of %s:\n%s", name, m.Try("journalctl --no-pager --no-hostname --lines 80").Stdout)
		}
	})
	return m
}

// Try runs a bash script as root, with errexit and pipefail.
func (m *Machine) Try(script string) Result { return m.Pipe("", script) }

// Pipe is Try with standard input.
func (m *Machine) Pipe(stdin, script string) Result {
	return m.network.call(stdin, "exec", m.Name, "--", "bash", "-e", "-o", "pipefail", "-c", script)
}

// Run returns the standard output of a script that must succeed.
func (m *Machine) Run(t testing.TB, script string) string {
	t.Helper()
	result := m.Try(script)
	if result.Code != 0 {
		t.Fatalf("on %s: %s: %s", m.Name, script, result)
	}
	return result.Stdout
}

// Await repeats a script until it succeeds, and returns its standard output.
func (m *Machine) Await(t testing.TB, script string) string {
	t.Helper()
	ticks, deadline := time.NewTicker(300*time.Millisecond), time.After(patience)
	defer ticks.Stop()
	for {
		result := m.Try(script)
		if result.Code == 0 {
			return result.Stdout
		}
		select {
		case <-ticks.C:
		case <-deadline:
			t.Fatalf("on %s, still after %v: %s: %s", m.Name, patience, script, result)
		}
	}
}

// Copy copies a file of the host into the machine.
func (m *Machine) Copy(t testing.TB, from, to string) {
	t.Helper()
	m.network.must(t, "copy", m.Name, from, to)
}

// Install installs the package that make deb built. It stays in the machine as /root/isthmus.deb.
func (m *Machine) Install(t testing.TB) {
	t.Helper()
	m.Copy(t, filepath.Join(m.network.repository, "bin/isthmus.deb"), "/root/isthmus.deb")
	m.Run(t, "dpkg --install isthmus.deb")
}

// Reboot shuts the machine down, and waits until it has booted again.
func (m *Machine) Reboot(t testing.TB) {
	t.Helper()
	m.network.must(t, "reboot", m.Name)
}

// Reset is Reboot without the shutdown: every process is killed.
func (m *Machine) Reset(t testing.TB) {
	t.Helper()
	m.network.must(t, "reboot", m.Name, "--hard")
}
