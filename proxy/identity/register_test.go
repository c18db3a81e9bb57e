package identity

import (
	"context"
	"path/filepath"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/anchor"
	proxyid "isthmus.dev/isthmus/trust/identity"
)

var (
	errDown     = status.Error(codes.Unavailable, "connection refused")
	errAlone    = hint.Code(status.Error(codes.FailedPrecondition, "no federation"), "alone")
	errConflict = hint.Code(status.Error(codes.FailedPrecondition, "the service has another port"), "service_conflict")
	errRevoked  = hint.Code(status.Error(codes.Unauthenticated, "revoked"), adminrpc.CodeNotEnrolled)
)

// registering returns a proxy whose registrations fail with the given errors, and then succeed.
func (s *issuing) registering(dir string, failures ...error) *Source {
	source := s.proxy(dir, false)
	source.cfg.Register = func(context.Context) ([]byte, error) {
		if len(failures) == 0 {
			return s.proxy(dir, true).cfg.Token, nil
		}
		err := failures[0]
		failures = failures[1:]
		return nil, err
	}
	return source
}

func TestRegistrationDecidesTheIdentityAtStart(t *testing.T) {
	s := newIssuing(t, "unix")
	for _, test := range []struct {
		name     string
		stored   bool
		failures []error
		want     string // new, stored, or an error code
	}{
		{"a new proxy waits for its control plane and for a federation", false, []error{errDown, errAlone}, "new"},
		{"a new proxy fails on a conflict", false, []error{errConflict}, "service_conflict"},
		{"a restart gets a new certificate", true, nil, "new"},
		{"a restart needs no control plane", true, []error{errDown}, "stored"},
		{"a conflict does not stop a running service", true, []error{errConflict}, "stored"},
		{"a revoked machine does not start", true, []error{errRevoked}, adminrpc.CodeNotEnrolled},
	} {
		dir, before := filepath.Join(t.TempDir(), "state"), ""
		if test.stored {
			first := s.registering(dir)
			if err := first.Obtain(t.Context()); err != nil {
				t.Fatal(err)
			}
			before = proxyid.Serial(first.Current().Chain[0])
		}
		source, got := s.registering(dir, test.failures...), "new"
		if err := source.Obtain(t.Context()); err != nil {
			got = hint.CodeOf(err)
		} else if proxyid.Serial(source.Current().Chain[0]) == before {
			got = "stored"
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestLateRegistrationReplacesACertificateOfAnotherRoot(t *testing.T) {
	dir, old, current := filepath.Join(t.TempDir(), "state"), newIssuing(t, "unix"), newIssuing(t, "unix")
	if err := old.registering(dir).Obtain(t.Context()); err != nil {
		t.Fatal(err)
	}
	source := current.registering(dir, errDown, errDown)
	if err := source.Obtain(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- source.Run(ctx) }()
	<-source.Rotated()
	cancel()
	<-done
	fresh := current.registering(filepath.Join(t.TempDir(), "other"))
	if err := fresh.Obtain(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := fresh.Verifier().Verify(source.Current().Chain, anchor.Client); err != nil {
		t.Errorf("the certificate is not under the current root: %v", err)
	}
}
