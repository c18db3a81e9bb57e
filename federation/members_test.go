//go:build integration

package federation

import (
	"net"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// TestIdleMembersAreAskedOnDemand uses the smallest federation that has idle members. The steps share it.
func TestIdleMembersAreAskedOnDemand(t *testing.T) {
	simulate(t, 17, func(s *simulation) {
		a := s.members[0]
		a.crash()
		a.exporters = []int{1}
		s.check(membership.MarkRestoredIn(a.dir, nil, true))
		a.start()
		if !a.core.Membership().Unconfirmed() {
			s.t.Fatal("the restored authority is not suspended")
		}
		s.within(30*time.Second, "the restored authority resumes", func() bool { return !a.core.Membership().Unconfirmed() })

		summaries := func() (n int) {
			for _, told := range a.core.Telling() {
				if told.Pulse != nil && !told.Pulse.Stale(time.Now()) {
					n++
				}
			}
			return n
		}
		s.within(2*time.Minute, "the streams of the restore close", func() bool { return summaries() < len(s.members)-1 })
		for range 2 {
			a.core.Scraped()
			time.Sleep(time.Minute + time.Second)
		}
		if a.core.Scraped(); summaries() != len(s.members)-1 {
			s.t.Errorf("a scrape every minute gets %d health summaries, want %d", summaries(), len(s.members)-1)
		}
	})
}

func TestWrongClockIsNamedInBothClusters(t *testing.T) {
	all := federation(t, "east", "west")
	east, west := all[0], all[1]
	west.stop()
	l, err := net.Listen("tcp", west.gateway)
	if err != nil {
		t.Fatal(err)
	}
	west = startOn(t, west.dir, l, func(c *Config) { c.Now = func() time.Time { return time.Now().Add(10 * time.Minute) } })
	east.until("a failed clock check", func() bool {
		check := east.check("clock")
		return check.Status == health.Fail && contains(check.Message, `"west" is at least`) && contains(check.Message, "ahead")
	})
	west.until("a failed clock check, and no advice to rejoin", func() bool {
		check := west.check("clock")
		rejoin := slices.ContainsFunc(west.core.Checks(), func(c Check) bool { return contains(c.Hint, "rejoin") })
		return check.Status == health.Fail && contains(check.Message, `"east" is at least`) && contains(check.Message, "behind") && !rejoin
	})
	west.stop()
	west.wake()
	east.until("the end of the failure", func() bool { return east.check("clock").Status == health.OK })
}

// A cluster's own certificate passes the TLS handshake, so only the guard of the server denies it.
func TestMemberPortDeniesThisCluster(t *testing.T) {
	east := federation(t, "east", "west")[0]
	conn, err := east.core.dialer.Dial(t.Context(), "east", mesh.ALPNSync)
	if err != nil {
		t.Fatal(err)
	}
	client, err := tunnel.Client(conn)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	if _, err := peerrpc.NewSyncClient(client).Traces(t.Context(), &observepb.TracesRequest{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("Traces: %v, want PermissionDenied", err)
	}
	stream, err := peerrpc.NewSyncClient(client).Tap(t.Context(), &tappb.Wish{})
	if err == nil {
		_, err = stream.Recv()
	}
	if status.Code(err) != codes.PermissionDenied {
		t.Errorf("Tap: %v, want PermissionDenied", err)
	}
}
