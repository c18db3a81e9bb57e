//go:build integration

package gossip

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/simnet"
)

var largeMembers = flag.Int("members", 48, "size of the federation in TestLargeFederationConvergesOverFewLinks")

// crowd is a federation of many lists without signatures. It counts their traffic.
type crowd struct {
	t       testing.TB
	net     *simnet.Network
	lists   map[string]*List
	kills   map[string]func()
	stops   map[string]func() // unlike kills, these let the member say goodbye
	members atomic.Pointer[[]mesh.Member]

	dials, bytes atomic.Int64
}

func crowdNames(from, to int) (names []string) {
	for i := from; i < to; i++ {
		names = append(names, fmt.Sprintf("c%d", i))
	}
	return names
}

func newCrowd(t testing.TB, names []string) *crowd {
	c := &crowd{t: t, net: simnet.New(), lists: map[string]*List{}, kills: map[string]func(){}, stops: map[string]func(){}}
	c.net.SetDelay(100 * time.Millisecond)
	c.list(names)
	return c
}

// list issues a document with these members.
func (c *crowd) list(names []string) {
	var members []mesh.Member
	for _, name := range names {
		members = append(members, mesh.Member{Name: mesh.ClusterName(name)})
	}
	c.members.Store(&members)
	for _, l := range c.lists {
		l.TrustChanged()
	}
}

type countedConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countedConn) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}

// replayedConn returns a byte that was read already.
type replayedConn struct {
	net.Conn
	reader io.Reader
}

func (c replayedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

// start runs a member. An old one behaves as 0.3.0: it uses only the library, and closes connections for ages.
func (c *crowd) start(name string, old bool) {
	self := mesh.ClusterName(name)
	ctx, cancel := context.WithCancel(context.Background())
	var graceful atomic.Bool
	l, err := New(Config{
		Trust: func() *mesh.Trust { return &mesh.Trust{Self: self, Members: *c.members.Load()} },
		Dial: func(dialing context.Context, to mesh.ClusterName) (net.Conn, error) {
			if ctx.Err() != nil && !graceful.Load() {
				return nil, errors.New("killed")
			}
			c.dials.Add(1)
			conn, err := c.net.Dial(dialing, name, string(to))
			return countedConn{conn, &c.bytes}, err
		},
		Sign:   func([]byte) ([]byte, error) { return []byte{1}, nil },
		Verify: func(mesh.ClusterName, []byte, []byte) error { return nil },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	listener, err := c.net.Listen(name)
	if err != nil {
		c.t.Fatal(err)
	}
	run := l.Run
	if old {
		run = func(ctx context.Context) error { return l.run(ctx, self, false) }
	}
	var work sync.WaitGroup
	work.Go(func() {
		if err := run(ctx); err != nil {
			c.t.Error(err)
		}
	})
	work.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			work.Go(func() {
				kind := make([]byte, 1)
				if _, err := conn.Read(kind); err != nil || old && kind[0] == kindAges {
					_ = conn.Close()
					return
				}
				replayed := replayedConn{conn, io.MultiReader(strings.NewReader(string(kind)), conn)}
				l.Accept(mesh.ClusterName(conn.RemoteAddr().String()), countedConn{replayed, &c.bytes})
			})
		}
	})
	c.lists[name], c.kills[name] = l, sync.OnceFunc(func() {
		cancel()
		c.net.Kill(name)
		work.Wait()
	})
	c.stops[name] = func() {
		graceful.Store(true)
		cancel()
		time.Sleep(2 * goodbyeWithin)
		c.kills[name]()
	}
}

func (c *crowd) startAll(names []string) {
	for _, name := range names {
		c.start(name, false)
	}
}

func (c *crowd) killAll() {
	var all sync.WaitGroup
	for _, kill := range c.kills {
		all.Go(kill)
	}
	all.Wait()
	time.Sleep(time.Minute) // the library's probes outlive it
}

// wrong counts the views that the members from have of the members of, and that differ from want.
func (c *crowd) wrong(from, of []string, want State) (n int) {
	watched := map[mesh.ClusterName]bool{}
	for _, name := range of {
		watched[mesh.ClusterName(name)] = true
	}
	for _, name := range from {
		for _, p := range c.lists[name].Members() {
			if watched[p.Name] && p.State != want {
				n++
			}
		}
	}
	return n
}

func (c *crowd) await(reason string, limit time.Duration, from, of []string, want State) {
	c.t.Helper()
	began := time.Now()
	for c.wrong(from, of, want) > 0 {
		if time.Since(began) > limit {
			c.t.Fatalf("%s: %d views are not %s after %v", reason, c.wrong(from, of, want), want, limit)
		}
		time.Sleep(2 * time.Second)
	}
	c.t.Logf("%s: all are %s after %v", reason, want, time.Since(began))
}

// stays fails if a member takes another for anything but ready within d.
func (c *crowd) stays(reason string, d time.Duration, names []string) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Second) {
		if n := c.wrong(names, names, Ready); n > 0 {
			c.t.Fatalf("%s: %d views are not ready", reason, n)
		}
	}
}

// largeFederation goes through a join, a death and a partition, and returns the idle bytes per second that a member sends.
func largeFederation(t testing.TB, n int) float64 {
	names := crowdNames(0, n)
	c := newCrowd(t, names[:n-1])
	defer c.killAll()
	c.startAll(names[:n-1])
	c.await("cold start", time.Minute, names[:n-1], names, Ready)

	dials := c.dials.Load()
	c.list(names)
	c.start(names[n-1], false)
	c.await("join", 30*time.Second, names, names, Ready)
	if got := c.dials.Load() - dials; got > int64(n) {
		t.Errorf("a join among %d members caused %d dials", n, got)
	}

	c.stays("settling", 4*improveEvery, names)
	const idleFor = 2 * time.Minute
	dials, bytes := c.dials.Load(), c.bytes.Load()
	c.stays("idle", idleFor, names)
	idle := float64(c.bytes.Load()-bytes) / float64(n) / idleFor.Seconds()
	if got := c.dials.Load() - dials; got > int64(n/4) || idle > 500 {
		t.Errorf("%d idle members dialled %d times, and each sent %.0f B/s", n, got, idle)
	}

	c.kills[names[0]]()
	c.await("death", expiry(n)+15*time.Second, names[1:], names[:1], Dead)
	c.start(names[0], false)
	c.await("restart", 30*time.Second, names, names, Ready)

	one, other := names[:n/2], names[n/2:]
	heal := c.net.Partition(one, other)
	c.await("partition", expiry(n)+15*time.Second, one, other, Dead)
	c.await("within a side", 3*time.Minute, one, one, Ready)
	time.Sleep(10 * time.Minute)
	heal()
	c.await("healed", 5*time.Minute, names, names, Ready)
	return idle
}

func TestLargeFederationConvergesOverFewLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Logf("figure: an idle member sends %.0f B/s (simulated, without TLS)", largeFederation(t, *largeMembers))
	})
}

func TestFederationGrowsLargeAndShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := crowdNames(0, mostProbed+1)
		small := names[:mostProbed]
		c := newCrowd(t, small)
		defer c.killAll()
		c.startAll(small)
		c.await("small", time.Minute, small, small, Ready)
		c.list(names)
		c.start(names[mostProbed], false)
		c.stays("while it grows", time.Minute, small)
		c.await("large", time.Minute, names, names, Ready)
		c.kills[names[mostProbed]]()
		c.list(small)
		time.Sleep(time.Second)
		c.await("small again", time.Minute, small, small, Ready)
	})
}

func TestLargeFederationWithOldMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := crowdNames(0, mostProbed+2)
		old, upgraded := names[:len(names)-6], names[len(names)-6:]
		c := newCrowd(t, names)
		defer c.killAll()
		for _, name := range names {
			c.start(name, slices.Contains(old, name))
		}
		c.await("upgraded members find each other", 2*time.Minute, upgraded, upgraded, Ready)
		c.await("old members see all", 2*time.Minute, old, names, Ready)
		time.Sleep(time.Minute)
		if n := c.wrong(old, names, Ready); n > 0 {
			t.Errorf("old members have lost %d members again", n)
		}
	})
}

func TestSpokesLinkToTheirHub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := crowdNames(0, 2*mostProbed)
		c := newCrowd(t, names)
		defer c.killAll()
		c.net.Partition(names[1:], names[1:])
		c.startAll(names)
		for _, spoke := range names[1:] {
			c.lists[spoke].Report(mesh.ClusterName(names[0]), true)
		}
		c.await("through the hub", time.Minute, names, names, Ready)
	})
}

func FuzzParseFrame(f *testing.F) {
	f.Add([]byte{0, 1, 0, 1, 1, 2, 3, 4, 5, 6, 7, 8, 0, noNews})
	f.Add(append([]byte{0, 0, maxListed >> 8, maxListed & 0xff}, make([]byte, 9*maxListed)...))
	f.Add([]byte{0, 3, 0, 0, 0, 0, 0})
	f.Add([]byte{0, 2, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, frame []byte) {
		listed, ages, err := parseFrame(frame, []memberID{1, 2})
		if err == nil && (len(listed) != len(ages) || len(listed) > maxListed) {
			t.Errorf("accepted %d members with %d ages", len(listed), len(ages))
		}
	})
}

func TestStoppedMemberOfLargeFederationHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := crowdNames(0, 34)
		c := newCrowd(t, names)
		defer c.killAll()
		c.startAll(names)
		c.await("cold start", time.Minute, names, names, Ready)
		for _, pause := range []time.Duration{0, 3 * time.Minute} {
			c.stops[names[0]]()
			time.Sleep(pause)
			c.await("a shutdown", 0, names[1:], names[:1], Left)
			c.start(names[0], false)
			c.await("a restart", time.Minute, names, names, Ready)
		}
		c.kills[names[0]]()
		c.await("a crash", 2*time.Minute, names[1:], names[:1], Dead)
	})
}
