//go:build integration

package proxy

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/stats"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/proxy/proxytest"
	proxyid "isthmus.dev/isthmus/trust/identity"
)

// connCounter is a stats.Handler that numbers a server's connections, and counts the open ones.
type connCounter struct {
	mu           sync.Mutex // guards below
	opened, open int
	// latest is the connection of the latest call of each method.
	latest map[string]int
}

type connNumber struct{}

func (c *connCounter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opened++
	c.open++
	return context.WithValue(ctx, connNumber{}, c.opened)
}

func (c *connCounter) HandleConn(_ context.Context, s stats.ConnStats) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ended := s.(*stats.ConnEnd); ended {
		c.open--
	}
}

func (c *connCounter) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest == nil {
		c.latest = map[string]int{}
	}
	c.latest[filepath.Base(info.FullMethodName)] = ctx.Value(connNumber{}).(int)
	return ctx
}

func (*connCounter) HandleRPC(context.Context, stats.RPCStats) {}

// only returns the number of the one open connection, if it is newer than after and has the xDS and the inspection stream.
func (c *connCounter) only(after int) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.latest["DeltaAggregatedResources"]
	if c.open != 1 || n <= after || c.latest["Inspect"] != n {
		return after, fmt.Errorf("%d connections are open, and the latest calls used %v; want one after %d", c.open, c.latest, after)
	}
	return n, nil
}

func TestAgentHoldsOneConnectionToTheControlPlane(t *testing.T) {
	t.Parallel()
	dir := proxytest.Must(os.MkdirTemp("", "isthmus"))(t) // t.TempDir is too long for a socket
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	cp := newControlPlane(t, dir)
	cp.set(scene{plain: filepath.Join(dir, "plain"), secure: filepath.Join(dir, "secure"), anchors: cp.AnchorPEM, appPort: 1}.state(t))
	r := start(t, dir, filepath.Join(dir, "state"), cp.token(time.Minute), nil)
	connection := 0
	settles := func(when string) {
		t.Helper()
		eventually(t, "one connection "+when, func() (err error) {
			connection, err = cp.conns.only(connection)
			return err
		})
		eventually(t, "a health report "+when, func() error {
			return cp.shown(cp.health.Load().GetSecrets(), cp.AnchorPEM, proxyid.Serial(r.agent.identity.Leaf()))
		})
	}
	settles("at the start")

	first := r.agent.identity.Leaf()
	r.agent.identity.Order(&workloadpb.HealthAck{Unrecorded: proxyid.Serial(first)})
	eventually(t, "a renewal", truth(func() bool { return !r.agent.identity.Leaf().Equal(first) }))
	settles("after a renewal")

	cp.stop()
	cp.start()
	settles("after a restart of the control plane")
}
