package hostrun

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/netns"
)

const (
	// watchdogName is the watchdog's argv[0].
	watchdogName = "isthmus-workload-watchdog"
	// killLimit is how long killed processes may take to exit.
	killLimit = 5 * time.Second
)

// startWatchdog starts a process that kills everything in the pod and cleans up if this process is killed. The kernel
// would kill only our direct children.
func startWatchdog(state stateDir, pod *netns.Namespace) (stop func(), err error) {
	fd, err := unix.FcntlInt(uintptr(pod.FD()), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("start the watchdog: %w", err)
	}
	namespace := os.NewFile(uintptr(fd), "pod")
	defer namespace.Close()
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{watchdogName, string(state), strconv.Itoa(os.Getpid())}, Dir: "/", Env: []string{"GOMAXPROCS=1"},
		ExtraFiles: []*os.File{namespace}, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if _, err = cmd.StdinPipe(); err == nil { // cmd keeps it open until Wait
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("start the watchdog: %w", err)
	}
	return func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // reports the kill
	}, nil
}

// Main must be called first in main. In a watchdog process it does not return.
func Main() {
	if len(os.Args) != 3 || os.Args[0] != watchdogName {
		return
	}
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP) // systemd signals every process of a unit
	_, _ = io.Copy(io.Discard, os.Stdin)
	// The parent's lock may outlast its end of the pipe, but not its exit.
	for deadline := time.Now().Add(killLimit); strconv.Itoa(os.Getppid()) == os.Args[2] && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
	const podFD = 3
	killed := killAll(podFD)
	if stateDir(os.Args[1]).sweep() != nil || killed != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

// killAll kills every process in the network namespace that a descriptor refers to.
func killAll(namespace int) error {
	var pod unix.Stat_t
	if err := unix.Fstat(namespace, &pod); err != nil {
		return fmt.Errorf("identify the workload's network namespace: %w", err)
	}
	for deadline := time.Now().Add(killLimit); ; time.Sleep(2 * time.Millisecond) {
		entries, err := os.ReadDir("/proc")
		if err != nil {
			return fmt.Errorf("list processes: %w", err)
		}
		var left []string
		for _, e := range entries {
			if _, err := strconv.Atoi(e.Name()); err == nil && killIn(e.Name(), pod) {
				left = append(left, e.Name())
			}
		}
		if len(left) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("processes %v of the workload did not exit", left)
		}
	}
}

// killIn kills a process if it is in the namespace. It holds the process's directory, so a reused PID is safe.
func killIn(pid string, namespace unix.Stat_t) bool {
	process, err := unix.Open("/proc/"+pid, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(process)
	var st unix.Stat_t
	if unix.Fstatat(process, "ns/net", &st, 0) != nil || st.Dev != namespace.Dev || st.Ino != namespace.Ino {
		return false
	}
	_ = unix.PidfdSendSignal(process, unix.SIGKILL, nil, 0) // the caller checks again
	return true
}
