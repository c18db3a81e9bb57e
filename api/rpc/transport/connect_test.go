package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/test/kit/testport"
	"isthmus.dev/isthmus/trust/anchor"
)

// network is a fake one. Its replicas behave as respond says for the nth attempt, which counts from 0.
type network struct {
	respond func(at string, n int) (time.Duration, error)

	mu         sync.Mutex // guards below
	tried      []string
	open, peak int // attempts and connections
}

const frozen = time.Hour

type fakeConn struct {
	net.Conn
	network *network
	at      string
	n       int
}

func (c *fakeConn) Close() error {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	c.network.open--
	return nil
}

func (w *network) dial(ctx context.Context, at string) (net.Conn, error) {
	time.Sleep(time.Nanosecond) // an abandoned attempt ends first
	w.mu.Lock()
	conn := &fakeConn{network: w, at: at, n: len(w.tried)}
	w.tried, w.open = append(w.tried, at), w.open+1
	w.peak = max(w.peak, w.open)
	w.mu.Unlock()
	delay, err := w.respond(at, conn.n)
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func fakeLookup(ctx context.Context, host string) ([]netip.Addr, error) {
	switch host {
	case "replicas.test":
		return []netip.Addr{netip.MustParseAddr("::ffff:192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("2001:db8::1")}, nil
	case "slow.test":
		<-ctx.Done()
	}
	return nil, errors.New("no such host " + host)
}

// connect returns the connection and the fake time that it took.
func (w *network) connect(t *testing.T, list string) (*fakeConn, time.Duration, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	start := time.Now()
	conn, err := connector{lookup: fakeLookup, open: w.dial, refusals: maxRefusals}.connect(ctx, strings.Split(list, ","))
	fake, _ := conn.(*fakeConn)
	if want := map[bool]int{true: 1}[err == nil]; w.open != want || w.peak > maxOpen {
		t.Errorf("%d connections are open, want %d; at most %d were", w.open, want, w.peak)
	}
	return fake, time.Since(start).Round(time.Millisecond), err
}

func TestConnectChoosesAtRandomInThePreferredFamily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		chosen := map[string]int{}
		for range 900 {
			w := &network{respond: func(string, int) (time.Duration, error) { return 0, nil }}
			conn, _, err := w.connect(t, "replicas.test:1,192.0.2.3:1,192.0.2.1:1")
			must(t, err)
			chosen[conn.at] += len(w.tried)
		}
		for _, at := range []string{"192.0.2.1:1", "192.0.2.2:1", "192.0.2.3:1"} {
			if n := chosen[at]; n < 200 || n > 400 || len(chosen) != 3 {
				t.Errorf("chosen: %v, want about 300 of each IPv4 address", chosen)
			}
		}
	})
}

func TestConnectFindsTheWorkingReplica(t *testing.T) {
	only := func(good string, delay time.Duration, err error) func(string, int) (time.Duration, error) {
		return func(at string, _ int) (time.Duration, error) {
			if at == good {
				return 0, nil
			}
			return delay, err
		}
	}
	after := func(bad int, delay time.Duration, err error) func(string, int) (time.Duration, error) {
		return func(_ string, n int) (time.Duration, error) {
			if n >= bad {
				return 0, nil
			}
			return delay, err
		}
	}
	const three, service = "192.0.2.1:1,192.0.2.2:1,192.0.2.3:1", "192.0.2.9:1"
	for _, test := range []struct {
		name, list string
		respond    func(string, int) (time.Duration, error)
		within     time.Duration
	}{
		{"others refuse", three, only("192.0.2.2:1", 0, syscall.ECONNREFUSED), 0},
		{"others fail the handshake", three, only("192.0.2.2:1", 0, errors.New("bad certificate")), 0},
		{"others are frozen", three, only("192.0.2.2:1", frozen, nil), 2 * time.Second},
		{"only the other family works", "replicas.test:1", only("[2001:db8::1]:1", 0, syscall.ENETUNREACH), 0},
		{"a name is unknown", "unknown.test:1," + service, after(0, 0, nil), 0},
		{"a lookup hangs", "slow.test:1," + service, after(0, 0, nil), lookupWait},
		{"a Service leads to a killed replica", service, after(3, 0, syscall.ECONNREFUSED), 0},
		{"a Service leads to a frozen replica", service, after(1, frozen, nil), time.Second},
		{"a Service leads to it four times", service, after(4, frozen, nil), 5 * time.Second},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for range 20 {
					w := &network{respond: test.respond}
					if _, took, err := w.connect(t, test.list); err != nil || took > test.within {
						t.Fatalf("after %v and attempts %v: %v; want a connection within %v", took, w.tried, err, test.within)
					}
				}
			})
		})
	}
}

func TestConnectKeepsItsPlaceAtAnOverloadedReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &network{respond: func(string, int) (time.Duration, error) { return 15 * time.Second, nil }}
		conn, _, err := w.connect(t, "192.0.2.9:1")
		if err != nil || conn.n != 0 || len(w.tried) != 6 {
			t.Errorf("got %+v, %v after %d attempts; want the first of 6", conn, err, len(w.tried))
		}
	})
}

func TestConnectReportsEveryAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rejected := errors.New("bad certificate")
		w := &network{respond: func(at string, _ int) (time.Duration, error) {
			return 0, map[string]error{"192.0.2.1:1": syscall.ECONNREFUSED, "192.0.2.2:1": rejected}[at]
		}}
		_, took, err := w.connect(t, "unknown.test:1,192.0.2.2:1,192.0.2.1:1")
		if want := "connection refused; bad certificate; no such host unknown.test"; !errors.Is(err, rejected) || err.Error() != want || took != 0 {
			t.Errorf("after %v: %v; want %s", took, err, want)
		}
		if slices.Sort(w.tried); slices.Index(w.tried, "192.0.2.2:1") != maxRefusals || len(w.tried) != maxRefusals+1 {
			t.Errorf("attempts: %v; want only the refusing address repeated", w.tried)
		}
		w = &network{respond: func(string, int) (time.Duration, error) { return frozen, nil }}
		if _, _, err := w.connect(t, "192.0.2.1:1"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "192.0.2.1:1") {
			t.Errorf("a frozen replica: %v", err)
		}
	})
}

func TestDialTLSPassesFrozenAndStoppedReplicas(t *testing.T) {
	l := newLab(t, "tcp", Bounds{})
	silent, err := ListenTCP(t.Context(), "127.0.0.1:0") // the kernel accepts connections
	must(t, err)
	defer silent.Close()
	stopped := testport.Reserve(t)
	at, err := Parse(silent.Addr().String() + "," + stopped.String() + "," + l.at.String())
	must(t, err)
	config := anchor.TLS{Verifier: l.trust, Protocols: []string{"h2"}, Allow: anchor.WorkloadOf(td)}.Client()
	var dialing sync.WaitGroup
	for range 16 {
		dialing.Go(func() {
			conn, err := at.DialTLS(t.Context(), config)
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			if got := conn.RemoteAddr().String(); got != l.at.String() {
				t.Errorf("connected to %s, want %s", got, l.at)
			}
		})
	}
	dialing.Wait()
}
