package identity

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
)

// storedAfter is how long a proxy that has an identity waits for its registration before it starts without.
const storedAfter = 3 * time.Second

// obtainRegistered registers the workload and gets a new certificate. If that fails, a stored identity keeps the workload running,
// unless its machine was revoked. Without one, it waits for the control plane.
func (s *Source) obtainRegistered(ctx context.Context) error {
	stored, unusable := s.load()
	if unusable != nil {
		return s.retryRegistration(ctx, s.first)
	}
	attempt, cancel := context.WithTimeout(ctx, storedAfter)
	defer cancel()
	err := s.register(attempt, s.first)
	if err == nil || hint.CodeOf(err) == adminrpc.CodeNotEnrolled {
		return err
	}
	s.cfg.Log.Warn("cannot register the workload, starting with the stored identity", "err", err, "hint", hint.Of(err))
	s.current.Store(stored)
	s.unregistered = true
	return ctx.Err()
}

// registerLate repeats a registration that failed at the start: the machine's address may have changed, or the root CA.
func (s *Source) registerLate(ctx context.Context) {
	err := s.retryRegistration(ctx, func(ctx context.Context, token *workloadpb.Token) error {
		s.issuing.Lock()
		defer s.issuing.Unlock()
		if s.serves(s.Current(), token) {
			return nil
		}
		if err := s.first(ctx, token); err != nil {
			return err
		}
		select {
		case s.rotated <- struct{}{}:
		default:
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		s.cfg.Log.Error("the control plane rejects the workload's registration; the previous one stays in effect", "err", err, "hint", hint.Of(err))
	}
}

// retryRegistration registers until that succeeds or is rejected.
func (s *Source) retryRegistration(ctx context.Context, use func(context.Context, *workloadpb.Token) error) error {
	wait, logged := backoff.Backoff{Min: 50 * time.Millisecond, Max: 5 * time.Second}, ""
	for {
		attempt, cancel := context.WithTimeout(ctx, 2*issueTimeout)
		err := s.register(attempt, use)
		cancel()
		if err == nil || rejected(err) {
			return err
		}
		if ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			s.cfg.Log.Warn("cannot register the workload yet", "err", err, "hint", hint.Of(err))
		}
		if !wait.Wait(ctx) {
			return ctx.Err()
		}
	}
}

func (s *Source) register(ctx context.Context, use func(context.Context, *workloadpb.Token) error) error {
	raw, err := s.cfg.Register(ctx)
	if err != nil {
		return err
	}
	token, err := readToken(raw)
	if err != nil {
		return err
	}
	if token == nil {
		return status.Error(codes.Internal, "the control plane returned no bootstrap token")
	}
	return use(ctx, token)
}

// rejected reports whether repeating a registration is useless.
func rejected(err error) bool {
	switch hint.CodeOf(err) {
	case "alone", adminrpc.CodeClockSkew, "workload_token_refused", "disk_full": // the cluster joins, the clock is set, a restart lost the token, space is freed
		return false
	}
	return refused(err)
}
