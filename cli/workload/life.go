package workload

import (
	"os"
	"syscall"
	"time"

	"isthmus.dev/isthmus/proxy/machine/workload"
)

const (
	// defaultDrain is the default of --drain.
	defaultDrain = 30 * time.Second
	// stopLimit is how long the program may take to end by TERM before it is killed.
	stopLimit = 10 * time.Second
)

// life is that of a program with its registration.
type life struct {
	workload workload.Workload
	program  workload.Program
	signals  <-chan os.Signal
	// drain is how long requests in flight may take after SIGTERM.
	drain time.Duration
	// warn is told what goes wrong without keeping the program from running or ending.
	warn func(error)
}

// ended is how the program ended.
type ended struct {
	code int
	err  error
	// asked is set if the program was sent a signal to stop.
	asked bool
}

// run returns the program's exit code when it has ended and nothing of it is left.
func (l life) run() (int, error) {
	done := make(chan ended, 1)
	go func() {
		code, err := l.program.Wait()
		done <- ended{code: code, err: err}
	}()
	end, draining := l.await(done)
	if draining != nil {
		defer func() { <-draining }() // Release interrupts the drain
		select {
		case <-draining:
		case <-time.After(workload.ExitedLimit):
		}
	} else if end.err == nil {
		l.report(l.workload.Leave(l.drain, end.code != 0 && !end.asked))
	}
	l.report(l.workload.Release())
	return end.code, end.err
}

// await forwards signals until the program has exited. The first SIGTERM drains the workload before the program gets
// it. If that drain is still running, draining is not nil and is closed when it returns.
func (l life) await(done <-chan ended) (end ended, draining <-chan struct{}) {
	terminating, asked := false, false
	var overdue <-chan time.Time
	stop := func() {
		l.signal(syscall.SIGTERM)
		if overdue == nil {
			overdue = time.After(stopLimit)
		}
	}
	for {
		select {
		case end = <-done:
			end.asked = asked || end.code == 128+int(syscall.SIGINT) // a terminal sends Ctrl-C to the program directly
			return end, draining
		case s := <-l.signals:
			asked = asked || s != syscall.SIGWINCH
			switch {
			case s != syscall.SIGTERM:
				l.signal(s.(syscall.Signal))
			case terminating:
				stop() // asked again: at once
			default:
				drained := make(chan struct{})
				terminating, draining = true, drained
				go func() {
					defer close(drained)
					l.report(l.workload.Drain(l.drain))
				}()
			}
		case <-draining:
			draining = nil
			stop()
		case <-overdue:
			l.signal(syscall.SIGKILL)
		}
	}
}

func (l life) report(err error) {
	if err != nil {
		l.warn(err)
	}
}

// signal fails only if the program has just ended, which is noticed elsewhere.
func (l life) signal(s syscall.Signal) { _ = l.program.Signal(s) }
