package cni

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/backoff"
)

// repairPods installs the redirect for init containers that wait for it, until ctx ends.
func (a *agent) repairPods(ctx context.Context) {
	// Each network namespace has its own goroutine, so that a slow pod delays no other.
	var running sync.WaitGroup
	defer running.Wait()
	watched := map[string]context.CancelFunc{}
	var failures errorLog
	for {
		entries, err := os.ReadDir(a.netnsDir)
		failures.report(a.log, "cannot list network namespaces", err)
		present := map[string]bool{}
		for _, e := range entries {
			present[e.Name()] = true
			if watched[e.Name()] == nil {
				ctx, cancel := context.WithCancel(ctx)
				watched[e.Name()] = cancel
				running.Go(func() { a.watchNamespace(ctx, filepath.Join(a.netnsDir, e.Name())) })
			}
		}
		for name, cancel := range watched {
			if !present[name] {
				cancel()
				delete(watched, name)
			}
		}
		if !backoff.Sleep(ctx, a.interval) {
			return
		}
	}
}

func (a *agent) watchNamespace(ctx context.Context, path string) {
	var failures errorLog
	log := a.log.With("netns", path)
	for {
		failures.report(log, "cannot install the redirect for a waiting pod yet", a.repair(ctx, path))
		if !backoff.Sleep(ctx, a.interval) {
			return
		}
	}
}

// repair serves the init container that waits in the network namespace at path, if there is one.
func (a *agent) repair(ctx context.Context, path string) error {
	// Not kept open between attempts, which would keep a deleted pod's namespace alive.
	namespace, err := netns.GetFromPath(path)
	if err != nil {
		return nil // the pod is gone
	}
	defer namespace.Close()
	var conn *net.UnixConn
	err = a.enter(namespace, func() (err error) {
		conn, err = net.DialUnix(network, nil, &net.UnixAddr{Name: waitingSocket})
		return err
	})
	switch {
	case errors.Is(err, unix.ECONNREFUSED), errors.Is(err, errHostNamespace):
		return nil
	case errors.Is(err, unix.EINVAL):
		return nil // the runtime has created the file, but not yet mounted the namespace on it
	case err != nil:
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(exchangeTimeout)); err != nil {
		return err
	}
	var r request
	if err := receive(conn, &r); err != nil {
		return fmt.Errorf("read the init container's request: %w", err)
	}
	err = a.serveWaiting(ctx, namespace, r)
	_ = send(conn, responseOf(err)) // the init container relies on its own test, not on the response
	return err
}

// serveWaiting handles a request from inside a pod. Any process there may have sent it, so the rules come from the pod's
// spec, and the namespace must have the address that the kubelet reports for that pod.
func (a *agent) serveWaiting(ctx context.Context, namespace netns.NsHandle, r request) error {
	p, err := a.lookUp(ctx, r)
	if err != nil {
		return err
	}
	args, waits := p.redirectArgs()
	if !waits {
		return fmt.Errorf("pod %s was not injected for the CNI plugin", r.pod())
	}
	err = a.enter(namespace, func() error {
		addresses, err := podAddresses()
		for _, address := range addresses {
			if address.String() == p.Status.PodIP {
				return nil
			}
		}
		return errors.Join(err, fmt.Errorf("the status of pod %s does not have the address of this network namespace", r.pod()))
	})
	if err != nil {
		return err
	}
	return a.ensureRules(namespace, r, args)
}
