package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// attemptDelay is how long an attempt runs before another starts in addition: a frozen replica accepts TCP connections, but
	// never completes a handshake. The delay doubles after promptAttempts of them, because the cause may be overload.
	attemptDelay   = time.Second
	promptAttempts = 3
	// maxOpen limits the attempts in progress. The oldest is never abandoned: it is the first in an overloaded replica's queue.
	maxOpen = 3
	// maxRefusals is how often DialTLS tries an address that refuses connections. A Kubernetes Service still leads to a killed
	// replica for some seconds, but chooses again for each connection.
	maxRefusals = 4
	// lookupWait is how long a slow DNS lookup delays the attempts on addresses that are already known.
	lookupWait = 300 * time.Millisecond
	// unacknowledged is the TCP_USER_TIMEOUT of DialTLS's connections. gRPC sets its keepalive timeout as such, but cannot on a tls.Conn.
	unacknowledged = 5 * time.Second
)

// Dial connects to one of the addresses, chosen at random. It tries the next one at once if that fails, and in addition if it takes a second.
func (a Address) Dial(ctx context.Context) (net.Conn, error) {
	if _, err := netip.ParseAddrPort(a.at); err == nil || a.network != "tcp" {
		return a.dial(ctx, a.at)
	}
	return connector{lookup: lookupIP, open: a.dial, refusals: 1}.connect(ctx, a.Endpoints())
}

// DialTLS is like Dial, but an attempt includes the TLS handshake. It repeats even a single address, which may be a load balancer's.
func (a Address) DialTLS(ctx context.Context, config *tls.Config) (net.Conn, error) {
	c := connector{lookup: lookupIP, refusals: maxRefusals}
	c.open = func(ctx context.Context, at string) (net.Conn, error) {
		raw, err := a.dial(ctx, at)
		if err != nil {
			return nil, err
		}
		conn := tls.Client(raw, config)
		if err := conn.HandshakeContext(ctx); err != nil {
			raw.Close()
			return nil, fmt.Errorf("TLS handshake with %s: %w", at, err)
		}
		shortenTimeout(raw)
		return conn, nil
	}
	if a.network != "tcp" { // the socket may be a relay to several replicas
		c.lookup, c.refusals = nil, 1
		return c.connect(ctx, []string{a.at})
	}
	return c.connect(ctx, a.Endpoints())
}

// shortenTimeout applies unacknowledged. If that fails, deadAfter stays in effect.
func shortenTimeout(conn net.Conn) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unacknowledged.Milliseconds()))
		})
	}
}

func lookupIP(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// connector makes one connection from staggered attempts.
type connector struct {
	lookup   func(ctx context.Context, host string) ([]netip.Addr, error) // nil: the endpoints have no host
	open     func(ctx context.Context, at string) (net.Conn, error)
	refusals int // after which an address has failed
}

// target is one address to try.
type target struct {
	at       string
	fallback int // 1: of the IP family that the resolver does not prefer
	attempts int
	refusals int
	failed   bool // only a delayed attempt tries it again
}

// resolved is the result of an endpoint's lookup.
type resolved struct {
	endpoint string
	targets  []*target
	err      error
}

func (c connector) resolve(ctx context.Context, endpoint string) resolved {
	if _, err := netip.ParseAddrPort(endpoint); err == nil || c.lookup == nil {
		return resolved{targets: []*target{{at: endpoint}}}
	}
	host, port, _ := net.SplitHostPort(endpoint) // Parse has checked it
	ips, err := c.lookup(ctx, host)
	r := resolved{endpoint: endpoint, err: err}
	for _, ip := range ips {
		t := &target{at: net.JoinHostPort(ip.Unmap().String(), port)}
		if ip.Unmap().Is4() != ips[0].Unmap().Is4() {
			t.fallback = 1
		}
		r.targets = append(r.targets, t)
	}
	return r
}

type attempt struct {
	target *target
	cancel context.CancelFunc
	conn   net.Conn
	err    error
}

// race is the state of one call of connect, owned by its goroutine.
type race struct {
	connector
	running  sync.WaitGroup
	finished chan *attempt
	targets  []*target
	pending  []*attempt       // oldest first
	errs     map[string]error // the last of each address
	delayed  int              // attempts that started because others were slow
	next     <-chan time.Time // when another attempt starts
}

// connect returns the first connection that opens, and closes all others.
func (c connector) connect(ctx context.Context, endpoints []string) (net.Conn, error) {
	r := &race{connector: c, finished: make(chan *attempt), errs: map[string]error{}}
	defer r.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lookups, unresolved := make(chan resolved, len(endpoints)), len(endpoints)
	for _, endpoint := range endpoints {
		r.running.Go(func() { lookups <- c.resolve(ctx, endpoint) })
	}
	patience := time.After(lookupWait)
	for {
		failed := false
		select {
		case <-ctx.Done():
			return nil, r.failure(ctx.Err())
		case <-patience:
			patience = nil
		case found := <-lookups:
			unresolved--
			r.add(found)
		case <-r.next:
			r.delayed++
			r.start(ctx, r.targets)
		case a := <-r.finished:
			if a.err == nil {
				return a.conn, nil
			}
			failed = r.fail(a)
		}
		if failed || len(r.pending) == 0 && (unresolved == 0 || patience == nil) {
			r.start(ctx, slices.DeleteFunc(slices.Clone(r.targets), func(t *target) bool { return t.failed }))
		}
		if len(r.pending) == 0 && unresolved == 0 {
			return nil, r.failure(nil)
		}
	}
}

func (r *race) add(found resolved) {
	if found.err != nil {
		r.errs[found.endpoint] = found.err
	}
	for _, t := range found.targets {
		if !slices.ContainsFunc(r.targets, func(known *target) bool { return known.at == t.at }) {
			r.targets = slices.Insert(r.targets, rand.N(len(r.targets)+1), t)
		}
	}
}

// start tries the least tried of the targets, if there is any.
func (r *race) start(ctx context.Context, targets []*target) {
	if len(targets) == 0 {
		return
	}
	if len(r.pending) == maxOpen {
		r.pending[1].cancel()
		r.pending = slices.Delete(r.pending, 1, 2)
	}
	a := &attempt{target: slices.MinFunc(targets, func(a, b *target) int { return cmp.Or(a.attempts-b.attempts, a.fallback-b.fallback) })}
	a.target.attempts++
	limited, cancel := context.WithCancel(ctx)
	a.cancel, r.pending = cancel, append(r.pending, a)
	r.next = time.After(attemptDelay << min(max(r.delayed+1-promptAttempts, 0), 4))
	r.running.Go(func() {
		defer cancel()
		a.conn, a.err = r.open(limited, a.target.at)
		select {
		case r.finished <- a:
		case <-ctx.Done():
			if a.err == nil {
				a.conn.Close()
			}
		}
	})
}

// fail records the failure of an attempt. It returns false for one that was abandoned.
func (r *race) fail(a *attempt) bool {
	i, t := slices.Index(r.pending, a), a.target
	if i < 0 {
		return false
	}
	r.pending, r.errs[t.at] = slices.Delete(r.pending, i, i+1), a.err
	t.refusals++
	t.failed = t.refusals >= r.refusals || !errors.Is(a.err, syscall.ECONNREFUSED)
	return true
}

// failure lists the errors on one line, in a stable order so that callers can tell a repeated failure. ended is the context's error.
func (r *race) failure(ended error) (all error) {
	for _, a := range r.pending {
		r.errs[a.target.at] = fmt.Errorf("no response from %s: %w", a.target.at, ended)
	}
	for _, at := range slices.Sorted(maps.Keys(r.errs)) {
		if all == nil {
			all = r.errs[at]
		} else {
			all = fmt.Errorf("%w; %w", all, r.errs[at])
		}
	}
	return cmp.Or(all, ended, errors.New("no address to connect to"))
}
