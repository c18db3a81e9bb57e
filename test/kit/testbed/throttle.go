package testbed

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A CPU limit of 100m, as the kernel's CFS bandwidth control enforces it.
const (
	cfsPeriod = 100 * time.Millisecond
	cfsQuota  = cfsPeriod / 10
)

// throttle limits a proxy's agent and Envoy to a tenth of a core together. Like CFS, it stops them when they have used
// their quota and resumes them in the next period. It uses signals, because a cgroup needs root.
func (b *Bed) throttle(target string) Fault {
	return func(tb testing.TB) func() {
		tb.Helper()
		group, err := withChildren(b.pid(tb, target))
		check(tb, err)
		if len(group) < 2 {
			tb.Fatalf("%s has no Envoy process", target)
		}
		before, err := group.cpuTime()
		check(tb, err)
		ctx, stop := context.WithCancel(context.Background())
		start, done := time.Now(), make(chan error, 1)
		var throttled int
		go func() {
			var err error
			throttled, err = group.enforceQuota(ctx, before)
			done <- err
		}()
		return func() {
			stop()
			check(tb, errors.Join(<-done, group.signal(syscall.SIGCONT)))
			after, err := group.cpuTime()
			check(tb, err)
			took := time.Since(start)
			tb.Logf("%s used %.3f cores and was stopped in %d of %d periods", target, float64(after-before)/float64(took), throttled, took/cfsPeriod)
		}
	}
}

// processes share one CPU quota.
type processes []*os.Process

func withChildren(pids ...int) (processes, error) {
	dirs, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return nil, err
	}
	var group processes
	for _, dir := range dirs {
		if id, _ := strconv.Atoi(filepath.Base(dir)); slices.Contains(pids, id) || slices.Contains(pids, parent(id)) {
			process, err := os.FindProcess(id)
			if err != nil {
				return nil, err
			}
			group = append(group, process)
		}
	}
	return group, nil
}

// parent returns the ID of a process's parent, or 0 if the process has exited.
func parent(pid int) (ppid int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "\nPPid:")
	_, _ = fmt.Sscan(rest, &ppid)
	return ppid
}

// enforceQuota runs until ctx ends and returns the number of periods in which the quota ran out. used is the CPU time
// at the start. Unused quota expires with its period, and excess is charged to the next.
func (ps processes) enforceQuota(ctx context.Context, used time.Duration) (throttled int, err error) {
	periods, polls := time.Tick(cfsPeriod), time.Tick(cfsQuota/5)
	allowed, stopped := used+cfsQuota, false
	for err == nil {
		refill := false
		select {
		case <-ctx.Done():
			return throttled, nil
		case <-periods:
			refill = true
		case <-polls:
		}
		if used, err = ps.cpuTime(); err != nil {
			break
		}
		if refill {
			allowed = min(allowed, used) + cfsQuota
			if stopped {
				throttled++
			}
		}
		switch exhausted := used >= allowed; {
		case exhausted && !stopped:
			stopped, err = true, ps.signal(syscall.SIGSTOP)
		case !exhausted && stopped:
			stopped, err = false, ps.signal(syscall.SIGCONT)
		}
	}
	return throttled, err
}

func (ps processes) cpuTime() (time.Duration, error) {
	var sum time.Duration
	for _, p := range ps {
		var used unix.Timespec
		clock := int32(^p.Pid<<3 | 2) // what clock_getcpuclockid(3) returns on Linux
		if err := unix.ClockGettime(clock, &used); err != nil {
			return 0, fmt.Errorf("read the CPU time of process %d: %w", p.Pid, err)
		}
		sum += time.Duration(used.Nano())
	}
	return sum, nil
}

func (ps processes) signal(sig syscall.Signal) error {
	var errs []error
	for _, p := range ps {
		errs = append(errs, p.Signal(sig))
	}
	return errors.Join(errs...)
}
