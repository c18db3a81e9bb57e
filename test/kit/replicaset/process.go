package replicaset

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"isthmus.dev/isthmus/internal/netns"
)

// WaitLimit is how long a condition may take to come true.
const WaitLimit = 2 * time.Minute

// logTail is how many bytes of each log a failed test prints.
const logTail = 6 << 10

// Eventually calls check until it returns nil. After WaitLimit it fails the test with the last error.
func Eventually(tb testing.TB, check func() error) {
	tb.Helper()
	for deadline := time.After(WaitLimit); ; {
		err := check()
		if err == nil {
			return
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-deadline:
			tb.Fatalf("after %v: %v", WaitLimit, err)
		}
	}
}

// Command describes a program.
type Command struct {
	Name string
	Argv []string
	// Env is added to the test's environment.
	Env []string
	// LogFile receives the output of every run.
	LogFile string
	// Network is nil for the test's own network namespace.
	Network *netns.Namespace
}

// Process is a program that a test can stop and start again. Only the test's goroutine may use it.
type Process struct {
	Command

	tb     testing.TB
	cmd    *exec.Cmd
	exited chan struct{} // of the latest run; nil before the first
	frozen bool
}

// NewProcess prepares a program. When the test ends, the program is killed, and a failed test prints the end of its log.
func NewProcess(tb testing.TB, c Command) *Process {
	p := &Process{Command: c, tb: tb}
	tb.Cleanup(func() {
		p.Kill()
		if tb.Failed() {
			log := p.Log()
			tb.Logf("log of %s:\n%s", p.Name, log[max(0, len(log)-logTail):])
		}
	})
	return p
}

// Start starts the program unless it is running, and does not wait for it to be ready.
func (p *Process) Start() {
	p.tb.Helper()
	if p.Running() {
		return
	}
	log, err := os.OpenFile(p.LogFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		p.tb.Fatal(err)
	}
	defer log.Close()
	cmd, started, exited := exec.Command(p.Argv[0], p.Argv[1:]...), make(chan error), make(chan struct{})
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), p.Env...), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	// The kernel sends Pdeathsig when the starting thread ends, so that thread also waits.
	run := func() error {
		if p.Network != nil {
			if err := p.Network.Enter(); err != nil {
				return err
			}
		}
		if err := cmd.Start(); err != nil {
			return err
		}
		started <- nil
		_ = cmd.Wait() // ExitCode has the result
		return nil
	}
	go func() {
		defer close(exited)
		if err := netns.OnThread(run); err != nil {
			started <- err
		}
	}()
	if err := <-started; err != nil {
		p.tb.Fatalf("start %s: %v", p.Name, err)
	}
	p.cmd, p.exited, p.frozen = cmd, exited, false
}

// Running reports whether the program was started and has not exited. A frozen program is running.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return p.exited != nil
	}
}

// PID returns the process ID of the latest run.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// ExitCode waits for the program to exit and returns its exit code, or -1 if a signal ended it.
func (p *Process) ExitCode() int {
	p.tb.Helper()
	select {
	case <-p.exited:
	case <-time.After(WaitLimit):
		p.tb.Fatalf("%s has not exited after %v", p.Name, WaitLimit)
	}
	return p.cmd.ProcessState.ExitCode()
}

func (p *Process) signal(s syscall.Signal) {
	if p.Running() {
		_ = p.cmd.Process.Signal(s) // fails only if it has just exited
	}
}

// Stop sends SIGTERM and waits. The test fails unless the exit code is 0.
func (p *Process) Stop() {
	p.tb.Helper()
	p.signal(syscall.SIGTERM)
	if code := p.ExitCode(); code != 0 {
		p.tb.Errorf("%s exited with code %d, want 0 after SIGTERM", p.Name, code)
	}
}

// Kill sends SIGKILL and waits.
func (p *Process) Kill() {
	if p.signal(syscall.SIGKILL); p.exited != nil {
		<-p.exited
	}
}

// Freeze suspends the program. Its sockets stay open.
func (p *Process) Freeze() {
	p.signal(syscall.SIGSTOP)
	p.frozen = true
}

// Thaw undoes Freeze.
func (p *Process) Thaw() {
	p.signal(syscall.SIGCONT)
	p.frozen = false
}

// Log returns the output of all runs.
func (p *Process) Log() string {
	text, _ := os.ReadFile(p.LogFile) // missing before the first run
	return string(text)
}

// Peers returns the remote ends of the established IPv4 TCP connections in the program's network namespace.
func (p *Process) Peers() (peers []netip.AddrPort) {
	for _, s := range p.sockets(netlink.TCP_ESTABLISHED) {
		peers = append(peers, addrPort(s.Destination, s.DestinationPort))
	}
	return peers
}

// listens reports whether the program is active and its network namespace has a listener at address.
// It asks the kernel, because a probe would appear in the program's log and metrics.
func (p *Process) listens(address netip.AddrPort) bool {
	return !p.frozen && slices.ContainsFunc(p.sockets(netlink.TCP_LISTEN), func(s netlink.SocketID) bool {
		return addrPort(s.Source, s.SourcePort) == address
	})
}

func addrPort(ip net.IP, port uint16) netip.AddrPort {
	address, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(address.Unmap(), port)
}

// sockets returns the IPv4 TCP sockets in a state, or none if the program is not running.
func (p *Process) sockets(state uint8) (ids []netlink.SocketID) {
	if !p.Running() {
		return nil
	}
	list := func() error {
		all, err := netlink.SocketDiagTCP(syscall.AF_INET)
		for _, s := range all {
			if s.State == state {
				ids = append(ids, s.ID)
			}
		}
		return err
	}
	var err error
	if p.Network == nil {
		err = list()
	} else {
		err = p.Network.Do(list)
	}
	if err != nil {
		p.tb.Fatalf("list the sockets of %s: %v", p.Name, err)
	}
	return ids
}
