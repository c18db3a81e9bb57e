package hostrun

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/netns"
)

// orphanedAfter is how long a SIGTSTP may take to stop this process. The kernel discards it if no shell could continue the process.
const orphanedAfter = 200 * time.Millisecond

// job is a program in its own process group, so that it gets each signal once. It implements workload.Program, and
// does for the program what a shell does: it hands over the terminal, and stops and continues with it.
type job struct {
	pid int // 0 if the program could not be executed
	// terminal is the controlling terminal, or nil.
	terminal *os.File
	done     chan struct{}
	// code and err are set before done is closed.
	code int
	err  error
}

// startJob starts cmd, whose streams must be files, from a thread that prepare has changed.
func startJob(cmd *exec.Cmd, prepare func() error) (*job, error) {
	j := &job{done: make(chan struct{})}
	j.terminal, _ = os.OpenFile("/dev/tty", os.O_RDWR, 0)
	cmd.SysProcAttr.Setpgid = true
	// In a pipeline the terminal stays with the other commands until the program needs it.
	if isForeground(cmd.Stdin, syscall.Getpgrp()) && isForeground(cmd.Stdout, syscall.Getpgrp()) && j.terminal != nil {
		cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = true, int(j.terminal.Fd())
	}
	known := make(chan struct{})
	err := spawn(cmd, prepare, func() {
		<-known
		j.code, j.err = j.follow()
		j.moveTerminal(j.pid, syscall.Getpgrp())
		j.terminal.Close()
		_ = cmd.Process.Release() // follow has reaped it
		close(j.done)
	})
	if err != nil {
		if cmd.SysProcAttr.Foreground { // the child took the terminal before exec failed
			j.setForeground(syscall.Getpgrp())
		}
		j.terminal.Close()
		return nil, err
	}
	j.pid = cmd.Process.Pid
	close(known)
	return j, nil
}

// failedJob is a program that could not be executed, with a shell's exit code.
func failedJob(code int) *job {
	j := &job{code: code, done: make(chan struct{})}
	close(j.done)
	return j
}

// follow returns the program's exit code.
func (j *job) follow() (int, error) {
	for {
		var status syscall.WaitStatus
		switch _, err := syscall.Wait4(j.pid, &status, syscall.WUNTRACED, nil); {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return 0, fmt.Errorf("wait for process %d: %w", j.pid, err)
		case status.Stopped():
			j.stopped(status.StopSignal())
		case status.Signaled():
			return 128 + int(status.Signal()), nil
		default:
			return status.ExitStatus(), nil
		}
	}
}

// stopped handles a program that a signal has stopped.
func (j *job) stopped(by syscall.Signal) {
	own := syscall.Getpgrp()
	hadTerminal := isForeground(j.terminal, j.pid)
	if j.terminal == nil || by == syscall.SIGSTOP && !hadTerminal {
		return // whoever stopped it continues it
	}
	wantsTerminal := by == syscall.SIGTTIN || by == syscall.SIGTTOU
	if !wantsTerminal || !isForeground(j.terminal, own) {
		j.moveTerminal(j.pid, own)
		if !wantsTerminal {
			by = syscall.SIGTSTP
		}
		suspend(by)
	}
	if wantsTerminal || hadTerminal {
		j.moveTerminal(own, j.pid)
	}
	_ = syscall.Kill(-j.pid, syscall.SIGCONT) // it may have been killed
}

// suspend stops this process group until the user's shell continues it.
func suspend(by syscall.Signal) {
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, syscall.SIGCONT)
	defer signal.Stop(continued)
	_ = syscall.Kill(0, by)
	select {
	case <-continued:
	case <-time.After(orphanedAfter):
	}
}

// isForeground reports whether stream is the controlling terminal, and a process group has it.
func isForeground(stream any, group int) bool {
	f, _ := stream.(*os.File)
	if f == nil {
		return false
	}
	foreground, err := unix.IoctlGetUint32(int(f.Fd()), unix.TIOCGPGRP)
	return err == nil && int(foreground) == group
}

func (j *job) moveTerminal(from, to int) {
	if isForeground(j.terminal, from) {
		j.setForeground(to)
	}
}

// setForeground fails only if the terminal or the group is gone.
func (j *job) setForeground(group int) {
	_ = netns.OnThread(func() error {
		var blocked unix.Sigset_t // or SIGTTOU would stop a caller in the background; see tcsetpgrp(3)
		blocked.Val[0] = 1 << (unix.SIGTTOU - 1)
		if err := unix.PthreadSigmask(unix.SIG_BLOCK, &blocked, nil); err != nil {
			return err
		}
		return unix.IoctlSetPointerInt(int(j.terminal.Fd()), unix.TIOCSPGRP, group)
	})
}

func (j *job) Executed() bool { return j.pid != 0 }

func (j *job) Signal(s syscall.Signal) error {
	select {
	case <-j.done:
		return os.ErrProcessDone
	default:
		return syscall.Kill(-j.pid, s)
	}
}

func (j *job) Wait() (int, error) {
	<-j.done
	return j.code, j.err
}
