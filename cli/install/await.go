package install

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// reminderInterval is the longest silence while a command waits.
const reminderInterval = 15 * time.Second

// rollout follows the objects of an installation until they are ready, and reports each new reason why one is not.
type rollout struct {
	platform  command.Platform
	printer   *terminal.Printer
	documents []byte

	began, lastReport time.Time
	reported          map[installation.Pending]bool
	pending           []installation.Pending // as last seen
}

func newRollout(platform command.Platform, printer *terminal.Printer, documents []byte) *rollout {
	now := time.Now()
	return &rollout{platform: platform, printer: printer, documents: documents, began: now, lastReport: now, reported: map[installation.Pending]bool{}}
}

// await returns when the given parts are ready. It also reports on the other parts, because they may be the cause of a delay.
// A stuck object does not end the wait: an autoscaler, a quota controller or the user may still help it.
func (r *rollout) await(ctx context.Context, parts ...installation.Part) error {
	var failure error // of the latest attempt; API servers restart, so the wait goes on
	for {
		pending, err := r.platform.Pending(ctx, r.documents)
		if err == nil {
			r.pending = pending
		}
		if backoff.ContextErr(ctx) == nil {
			failure = err
		}
		blocking := slices.DeleteFunc(slices.Clone(r.pending), func(p installation.Pending) bool { return p.Overdue || !slices.Contains(parts, p.Part) })
		switch {
		case err == nil && len(blocking) == 0:
			return nil
		case errors.Is(ctx.Err(), context.Canceled):
			return ctx.Err()
		case ctx.Err() != nil && (failure != nil || len(blocking) == 0):
			return errors.Join(failure, err)
		case ctx.Err() != nil:
			return r.timeout(blocking[0])
		case hint.CodeOf(err) == exit.CodeNotAllowed:
			return err
		}
		r.report(blocking, err)
		backoff.Sleep(ctx, min(200*time.Millisecond+time.Since(r.began)/30, 2*time.Second))
	}
}

func (r *rollout) report(blocking []installation.Pending, failure error) {
	for _, p := range r.pending {
		if r.reported[p] {
			continue
		}
		r.reported[p], r.lastReport = true, time.Now()
		r.printer.Progressf("waiting for %s: %s", p.Object, terminal.Clean(p.Reason))
		if p.Stuck() {
			r.printer.Progressf("  fix: %s", terminal.Clean(p.Hint))
		}
	}
	if time.Since(r.lastReport) < reminderInterval {
		return
	}
	r.lastReport = time.Now()
	if elapsed := time.Since(r.began).Round(time.Second); failure != nil {
		r.printer.Progressf("still waiting after %s: %v", elapsed, failure)
	} else {
		r.printer.Progressf("still waiting after %s for %s", elapsed, blocking[0].Object)
	}
}

// timeout returns the error for an object that did not become ready. A stuck object takes its place, as the likelier cause.
func (r *rollout) timeout(p installation.Pending) error {
	if i := slices.IndexFunc(r.pending, installation.Pending.Stuck); i >= 0 && !p.Stuck() {
		p = r.pending[i]
	}
	err := fmt.Errorf("%s is not ready: %s", p.Object, p.Reason)
	if p.Part == installation.GatewayBalancer {
		return hint.Wrap(hint.Code(err, "no_gateway_address"), fixFor(p))
	}
	return hint.Wrap(hint.Code(err, exit.CodeTimeout), fixFor(p))
}

// awaitBalancers waits for load balancers until ctx ends, and then only warns. The installation is complete without their
// addresses, and `isthmus cluster join --gateway` needs none.
func (r *rollout) awaitBalancers(ctx context.Context) error {
	if err := r.await(ctx, installation.GatewayBalancer, installation.Balancer); errors.Is(err, context.Canceled) {
		return err
	}
	for _, p := range r.pending {
		warn(r.printer, p.Object+": "+p.Reason, fixFor(p))
	}
	return nil
}

func fixFor(p installation.Pending) string {
	switch {
	case p.Stuck():
		return p.Hint
	case p.Part == installation.GatewayBalancer:
		return "if the load balancer is only slow, wait or raise --timeout; without one, install with --gateway-type nodeport or --gateway HOST:PORT"
	case p.Part == installation.Balancer:
		return "if the cluster has no load balancer controller, set the Service's type to NodePort in the Helm values"
	}
	return "see kubectl -n " + chart.Namespace + " describe pods, or wait longer with --timeout"
}

func warn(p *terminal.Printer, message, fix string) {
	p.Progressf("warning: %s\n  %s", terminal.Clean(message), terminal.Clean(fix))
}
