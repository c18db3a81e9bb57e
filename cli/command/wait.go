package command

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

const (
	// loadBalancerTimeout is the default time for founding or joining on Kubernetes. A cloud load balancer can need several
	// minutes, and a join token is valid for 15 minutes by default.
	loadBalancerTimeout = 10 * time.Minute
	// progressEvery is how often a wait is reported while its reason stays the same.
	progressEvery = 30 * time.Second
)

// waitsFor maps the error codes that time can fix to what the command waits for.
var waitsFor = map[string]string{
	"no_gateway_address":    "this cluster's load balancer",
	"authority_unreachable": "the authority cluster",
}

// AllowForLoadBalancers extends the default timeout of c on Kubernetes.
func AllowForLoadBalancers(c *cobra.Command, g *Globals) {
	if g.InKubernetes() {
		g.Timeout = g.Patience(c, loadBalancerTimeout)
	}
}

// AwaitGateways repeats an Init or Join request, which must set NoWait, while an east-west gateway is not available yet.
// It reports progress on stderr. When ctx expires, it returns the last reason with the exit code of a timeout.
func AwaitGateways[T any](ctx context.Context, p *terminal.Printer, request func() (T, error)) (T, error) {
	var reason error
	var reported time.Time
	for began, wait := time.Now(), (backoff.Backoff{Min: 250 * time.Millisecond, Max: 3 * time.Second}); ; {
		response, err := request()
		what, retry := waitsFor[hint.CodeOf(err)]
		if hint.CodeOf(err) == "" && reason != nil {
			if status.Code(err) == codes.DeadlineExceeded {
				return response, timedOut(reason, began)
			}
			// The leader or the port forwarding can change during a long wait.
			what, retry = "the control plane", status.Code(err) == codes.Unavailable
		}
		if !retry {
			return response, err
		}
		if reason == nil || hint.CodeOf(reason) != hint.CodeOf(err) || time.Since(reported) >= progressEvery {
			reported = time.Now()
			p.Progressf("waiting for %s (%s): %s", what, time.Since(began).Round(time.Second), terminal.Clean(err.Error()))
		}
		if reason = err; !wait.Wait(ctx) {
			if ctx.Err() == context.Canceled {
				return response, ctx.Err()
			}
			return response, timedOut(reason, began)
		}
	}
}

func timedOut(reason error, began time.Time) error {
	return exit.With(exit.Timeout, fmt.Errorf("timed out after %s: %w", time.Since(began).Round(time.Second), reason))
}
