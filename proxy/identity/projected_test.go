package identity

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	proxyid "isthmus.dev/isthmus/trust/identity"
)

func (s *issuing) review(_ context.Context, token string) (proxyid.Record, error) {
	switch {
	case s.apiDown.Load():
		return proxyid.Record{}, status.Error(codes.Unavailable, "the API server is down")
	case token != "pod":
		return proxyid.Record{}, status.Error(codes.Unauthenticated, "the token was rejected")
	}
	return proxyid.Record{ProxyID: reviews, Account: "reviews"}, nil
}

func (s *issuing) requireToken(context.Context, proxyid.Record) error {
	if s.needsToken.Load() && !s.apiDown.Load() {
		return status.Error(codes.Unauthenticated, "the renewal needs the token")
	}
	return nil
}

func TestPodRenewsWithItsTokenUnlessTheAPIServerIsDown(t *testing.T) {
	for _, test := range []struct {
		why, token      string
		apiDown, renews bool
	}{
		{"the pod", "pod", false, true},
		{"a copy of its key", "", false, false},
		{"a copy with an expired token", "expired", false, false},
		{"the pod during an outage", "expired", true, true},
	} {
		for _, age := range []time.Duration{time.Hour, 24 * time.Hour} { // the certificate is valid, and has expired
			s := newIssuing(t, "unix")
			source := s.proxy(filepath.Join(t.TempDir(), "state"), true)
			if err := source.Obtain(t.Context()); err != nil {
				t.Fatal(err)
			}
			source.cfg.Projected = t.TempDir()
			if err := os.WriteFile(filepath.Join(source.cfg.Projected, projectedToken), []byte(test.token), 0o600); err != nil {
				t.Fatal(err)
			}
			s.needsToken.Store(true)
			s.apiDown.Store(test.apiDown)
			s.clock.Store(int64(age))
			if err := source.renewOnce(t.Context()); (err == nil) != test.renews {
				t.Errorf("%s, after %s: got %v, want a renewal: %v", test.why, age, err, test.renews)
			}
		}
	}
}
