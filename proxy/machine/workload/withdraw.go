package workload

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	// ExitedLimit is how long the requests to a program that has exited may take: its sidecar responds to them.
	ExitedLimit = time.Second
	// leastDrain lets clients learn that a workload is withdrawn.
	leastDrain = time.Second
)

// Withdrawal takes a workload out of service through its sidecar's agent.
type Withdrawal struct {
	// Limit is how long the traffic may take. If the program has Exited, it applies only to the data that the program has written.
	Limit           time.Duration
	Exited, Crashed bool
	// Unlisted is set if no client can still choose the workload.
	Unlisted bool
}

// Run returns when the traffic has finished, or at the limit. It fails only if data is lost. ask sends the agent a request.
func (w Withdrawal) Run(ctx context.Context, ask func(ctx context.Context, method, path string) ([]byte, error)) error {
	requests := w.Limit
	if w.Exited {
		requests = ExitedLimit
	}
	delivering, cancel := context.WithTimeout(ctx, max(w.Limit, 2*ExitedLimit))
	defer cancel()
	draining, cancel := context.WithTimeout(ctx, requests)
	defer cancel()
	if _, err := ask(draining, http.MethodPost, fmt.Sprint("/drain?crashed=", w.Crashed)); err != nil {
		return nil // a sidecar that is not running has no traffic
	}
	if w.Unlisted || backoff.Sleep(draining, leastDrain) {
		_, _ = ask(draining, http.MethodGet, "/drained") // it fails at the limit, which also ends the wait
	}
	if !w.Exited {
		return nil
	}
	if _, err := ask(delivering, http.MethodGet, "/delivered"); errors.Is(err, context.DeadlineExceeded) {
		return hint.Wrap(errors.New("the sidecar could not deliver all data that the command has written"), "raise --drain")
	}
	return nil
}
