package cni

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// After maxRewrites consecutive checks that each had to add the plugin, the agent pauses for contestedPause intervals.
	maxRewrites    = 5
	contestedPause = 60
	// reloadPause is the number of intervals between removing the plugin's entry and its binary. The runtime reloads the
	// configuration and completes its calls in that time.
	reloadPause = 3
	// lookupAttempts limits how often a terminating agent tries to read its DaemonSet.
	lookupAttempts = 3
)

// keepChained keeps the plugin installed and serves its requests, until ctx ends.
func (a *agent) keepChained(ctx context.Context) {
	var stop func() // nil while the agent does not listen
	defer func() {
		if stop != nil {
			stop()
		}
	}()
	var failures errorLog
	for rewrites := 0; ; {
		var err error
		if _, missing := os.Lstat(a.installer.Socket()); stop == nil || missing != nil {
			if stop != nil {
				stop()
			}
			stop, err = a.listen(ctx)
		}
		written, pause := "", a.interval
		if err == nil {
			written, err = a.installer.Sync()
		}
		if written == "" {
			rewrites = 0
		} else if rewrites++; rewrites < maxRewrites {
			a.log.Info("added the plugin to the CNI configuration", "file", written)
		} else {
			pause *= contestedPause
			err = hint.Wrap(fmt.Errorf("another program keeps removing the plugin from %s", written),
				"with Cilium, set its Helm value cni.exclusive=false; otherwise set the Isthmus Helm value cni.chained=false")
		}
		failures.report(a.log, "the plugin is not in the CNI configuration; new pods get the redirect while their init container waits", err)
		if errors.Is(err, ErrMultus) {
			err = nil // there is nothing to correct
		}
		a.setStatus(err)
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// leave removes the plugin from the node, unless another agent will take it over.
func (a *agent) leave(ctx context.Context) error {
	if a.hasSuccessor(ctx) {
		a.log.Info("leaving the plugin installed for the next node agent")
		return nil
	}
	err := a.installer.Unchain()
	backoff.Sleep(ctx, reloadPause*a.interval)
	if err = errors.Join(err, a.installer.RemoveFiles()); err != nil {
		return fmt.Errorf("remove the plugin: %w", err)
	}
	a.log.Info("removed the plugin from the node")
	return nil
}

// hasSuccessor distinguishes an upgrade, a restart or a reboot from a removal.
func (a *agent) hasSuccessor(ctx context.Context) bool {
	for range lookupAttempts {
		var set daemonSet
		err := a.api.get(ctx, "apis/apps/v1", "daemonsets", a.namespace, mesh.CNIDaemonSet, &set)
		switch {
		case err == nil:
			// An agent with other directories would never clean up these.
			return set.Metadata.DeletionTimestamp == "" && slices.ContainsFunc(set.Spec.Template.Spec.Containers, func(c container) bool {
				return slices.Contains(c.Args, "--conf-dir="+a.installer.ConfDir) && slices.Contains(c.Args, "--bin-dir="+a.installer.BinDir)
			})
		case errors.Is(err, errNotFound), errors.Is(err, errDenied):
			return false // Helm deletes the agent's account and permissions without waiting for its pods
		}
		a.log.Warn("cannot read the node agent's DaemonSet", "err", err)
		backoff.Sleep(ctx, a.interval)
	}
	return true
}
