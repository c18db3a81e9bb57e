package cni

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"github.com/vishvananda/netns"

	"isthmus.dev/isthmus/internal/atomicfile"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
)

// agent is the node agent. Its fields do not change while it runs.
type agent struct {
	node string
	// namespace is that of the agent's DaemonSet.
	namespace string
	netnsDir  string
	// statusFile holds the reason why the agent is not ready, or nothing if it is ready.
	statusFile string
	// installer is nil if the plugin is not chained. Every pod then gets its rules while its init container waits.
	installer *Installer
	// interval is the time between checks of the CNI configuration and of each network namespace.
	interval time.Duration
	api      *apiClient
	host     netns.NsHandle
	log      *slog.Logger
}

// run serves the node until ctx ends.
func (a *agent) run(ctx context.Context) error {
	var running sync.WaitGroup
	running.Go(func() { a.repairPods(ctx) })
	if a.installer == nil {
		a.setStatus(nil)
		running.Wait()
		return nil
	}
	a.keepChained(ctx)
	running.Wait()
	return a.leave(context.WithoutCancel(ctx))
}

// listen serves the plugin on a new socket. The returned function stops that and waits for the requests in progress.
func (a *agent) listen(ctx context.Context) (stop func(), err error) {
	path := a.installer.Socket()
	_ = os.Remove(path) // left by the previous agent; ListenUnix reports it if it remains
	listener, err := net.ListenUnix(network, &net.UnixAddr{Name: path})
	if err != nil {
		return nil, fmt.Errorf("listen for the plugin: %w", err)
	}
	listener.SetUnlinkOnClose(false) // by then the path may belong to the next agent
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(err, listener.Close(), os.Remove(path))
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := listener.AcceptUnix()
			if err == nil {
				running.Go(func() { a.servePlugin(ctx, conn) })
			} else if errors.Is(err, net.ErrClosed) || !backoff.Sleep(ctx, a.interval) {
				return
			}
		}
	})
	return func() {
		listener.Close()
		running.Wait()
	}, nil
}

func (a *agent) servePlugin(ctx context.Context, conn *net.UnixConn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(exchangeTimeout)) // fails only on a closed connection
	var r request
	fd, err := receiveWithFD(conn, &r)
	if err != nil {
		a.log.Warn("cannot read the plugin's request", "err", err)
		return
	}
	namespace := netns.NsHandle(fd)
	defer namespace.Close()
	p, err := a.lookUp(ctx, r)
	if err != nil {
		// It may be the API server's own pod, or one that the API server depends on. Static pods are never found.
		if !errors.Is(err, errNotFound) {
			a.log.Warn("cannot tell whether a new pod has a sidecar; if it does, its init container waits", "pod", r.pod(), "err", err)
		}
		_ = send(conn, response{})
		return
	}
	if args, waits := p.redirectArgs(); waits {
		if err = a.ensureRules(namespace, r, args); err != nil {
			a.log.Error("cannot install the redirect", "pod", r.pod(), "err", err)
		}
	}
	_ = send(conn, responseOf(err)) // without a response the plugin succeeds, and the init container decides
}

// setStatus records the result of the next readiness probe.
func (a *agent) setStatus(problem error) {
	text := ""
	if problem != nil {
		if text = problem.Error(); hint.Of(problem) != "" {
			text += "; " + hint.Of(problem)
		}
	}
	if current, err := os.ReadFile(a.statusFile); err == nil && string(current) == text {
		return
	}
	if err := atomicfile.Write(a.statusFile, []byte(text), 0o644); err != nil {
		a.log.Error("cannot write the status file", "err", err)
	}
}

// ready returns the reason why the agent that writes statusFile is not ready.
func ready(statusFile string) error {
	text, err := os.ReadFile(statusFile)
	if err != nil {
		return fmt.Errorf("the node agent has not started: %w", err)
	}
	if len(text) > 0 {
		return errors.New(string(text))
	}
	return nil
}

// errorLog logs a recurring error once.
type errorLog struct{ last string }

func (e *errorLog) report(log *slog.Logger, message string, err error) {
	if err == nil {
		e.last = ""
		return
	}
	if err.Error() != e.last {
		e.last = err.Error()
		log.Warn(message, "err", err, "hint", hint.Of(err))
	}
}
