//go:build integration

package authority

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"

	"isthmus.dev/isthmus/federation/authority/catchup"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
)

// failingDialer fails every dial with err, and every catch-up with a rejection.
type failingDialer struct{ err error }

func (d failingDialer) Dial(context.Context, mesh.ClusterName, string) (net.Conn, error) {
	return nil, d.err
}

func (failingDialer) DialAnyone(context.Context, mesh.ClusterName) (net.Conn, error) {
	return nil, catchup.ErrRefused
}

func TestCatchUpStartsOnlyAfterRejectedCertificate(t *testing.T) {
	for _, tt := range []struct {
		dial, want error
	}{
		{errors.New("network is down"), nil},
		{tunnel.ErrDistrusted, catchup.ErrRefused},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := NewCatchUp(CatchUpConfig{
				Membership: newCluster(t).Membership, Dialer: failingDialer{tt.dial}, Log: slog.New(slog.DiscardHandler),
				Document: func() streams.DocumentVersion { return streams.DocumentVersion{} },
			})
			go func() { _ = c.Run(t.Context(), &absent{}) }()
			if _, err := c.DialStream(t.Context(), "west"); !errors.Is(err, tt.dial) {
				t.Errorf("DialStream = %v, want %v", err, tt.dial)
			}
			synctest.Wait()
			if got := c.Failures()["west"]; !errors.Is(got, tt.want) {
				t.Errorf("failure after %q = %v, want %v", tt.dial, got, tt.want)
			}
			c.Answered("west")
			if got := c.Failures(); len(got) > 0 {
				t.Errorf("failures after the stream came up = %v, want none", got)
			}
		})
	}
}

// stoppingDialer reaches a control plane that closes one connection after the handshake, and is then gone.
type stoppingDialer struct {
	failingDialer
	stopped bool
}

func (d *stoppingDialer) DialAnyone(context.Context, mesh.ClusterName) (net.Conn, error) {
	if d.stopped {
		return nil, errors.New("connection refused")
	}
	d.stopped = true
	return nil, catchup.ErrRefused
}

func TestMemberThatStopsIsNotTakenForARejection(t *testing.T) {
	c := NewCatchUp(CatchUpConfig{
		Membership: newCluster(t).Membership, Dialer: &stoppingDialer{}, Log: slog.New(slog.DiscardHandler),
		Document: func() streams.DocumentVersion { return streams.DocumentVersion{} },
	})
	if err := c.catchUp(t.Context(), "west"); err != nil {
		t.Errorf("got the lasting failure %v, want none", err)
	}
}
