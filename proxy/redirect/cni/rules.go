package cni

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"

	"github.com/vishvananda/netns"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/redirect"
)

// maxArguments limits the redirect's arguments, in bytes, and with them the kernel memory of one pod's rules.
const maxArguments = 16 << 10

// errHostNamespace guards the node: the agent runs with hostNetwork, so its own network namespace is the host's.
var errHostNamespace = errors.New("the network namespace is the host's")

// enter runs f on a thread that is in a pod's network namespace.
func (a *agent) enter(namespace netns.NsHandle, f func() error) error {
	if namespace.Equal(a.host) {
		return errHostNamespace
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if err := netns.Set(namespace); err != nil {
			runtime.UnlockOSThread()
			done <- fmt.Errorf("enter the network namespace: %w", err)
			return
		}
		err := f()
		if netns.Set(a.host) == nil { // otherwise the thread stays locked, and ends with this goroutine
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

// lookUp returns the pod that r names, if it is on this node. The error does not reveal whether another such pod exists.
func (a *agent) lookUp(ctx context.Context, r request) (*pod, error) {
	var p pod
	err := a.api.get(ctx, "api/v1", "pods", r.Namespace, r.Name, &p)
	if err == nil && (p.Metadata.UID != r.UID || p.Spec.NodeName != a.node) {
		err = errNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("get pod %s from the API server: %w", r.pod(), err)
	}
	return &p, nil
}

// ensureRules installs the redirect unless it is present. It never replaces rules, so a process in a running pod cannot
// have them changed.
func (a *agent) ensureRules(namespace netns.NsHandle, r request, args []string) error {
	if size := len(strings.Join(args, " ")); size > maxArguments {
		return hint.Wrap(fmt.Errorf("the redirect of pod %s has %d bytes of arguments; the limit is %d", r.pod(), size, maxArguments),
			"shorten the lists in the pod's traffic.sidecar.istio.io annotations")
	}
	err := a.enter(namespace, func() error {
		switch present, err := redirect.Installed(); {
		case err != nil || present:
			return err
		case r.Check:
			return errors.New("the nftables rules are missing")
		}
		rules, err := redirect.ParsePod(args)
		if err != nil {
			return err
		}
		warn := func(err error) {
			a.log.Warn("the redirect is incomplete", "pod", r.pod(), "err", err, "hint", hint.Of(err))
		}
		if err := rules.Install(r.Nameservers, warn); err != nil {
			return err
		}
		a.log.Info("installed the redirect", "pod", r.pod())
		return nil
	})
	if err != nil {
		return fmt.Errorf("redirect the traffic of pod %s: %w", r.pod(), err)
	}
	return nil
}
