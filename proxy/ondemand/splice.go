package ondemand

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/proxy/tcpconn/relay"
	"isthmus.dev/isthmus/xds"
)

const (
	// maxReturns is how often Envoy may return a connection because a listener that it has acknowledged is not in every worker yet.
	// The pause before each new attempt doubles from 1 ms, to 4 s in all.
	maxReturns = 12
	// headerSize exceeds that of a PROXY protocol header, in bytes.
	headerSize = 256
	// acceptPause follows a failed accept, as when the file descriptors have run out.
	acceptPause = 50 * time.Millisecond
)

// splices counts how often each of the workload's connections passes through the agent.
type splices struct {
	mu     sync.Mutex
	passes map[ends]int
}

// enter returns the number of earlier passes that are still open.
func (s *splices) enter(c ends) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.passes == nil {
		s.passes = map[ends]int{}
	}
	s.passes[c]++
	return s.passes[c] - 1
}

func (s *splices) leave(c ends) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.passes[c]--; s.passes[c] == 0 {
		delete(s.passes, c)
	}
}

// Serve accepts the connections that need a listener or protocol detection, until ctx ends.
// Envoy's connection limit bounds their number.
func (l *Loader) Serve(ctx context.Context, listener net.Listener) error {
	var open sync.WaitGroup
	defer open.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil:
			open.Go(func() { l.splice(ctx, relay.Wrap(conn)) })
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("accept connections to hosts that are not loaded: %w", err)
		default:
			backoff.Sleep(ctx, acceptPause)
		}
	}
}

// splice loads the host of one connection and hands the connection back to Envoy, or closes it.
func (l *Loader) splice(ctx context.Context, client *relay.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer client.Close()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })()
	in := bufio.NewReaderSize(client, headerSize)
	if start, err := in.Peek(1); err == nil && start[0] == splitPrefix[0] {
		l.spliceSplit(ctx, client, in)
		return
	}
	line, err := in.ReadSlice('\n')
	if err != nil {
		return // the workload has closed it already
	}
	c, err := parseHeader(string(line))
	if err != nil {
		l.cfg.Log.Warn("closing a connection from envoy", "err", err)
		return
	}
	returns := l.splices.enter(c)
	defer l.splices.leave(c)
	first, _ := in.Peek(in.Buffered())
	server, first, err := l.open(ctx, client, first, ends{c.from, l.retarget(ctx, c.to)}, returns)
	if err != nil {
		_ = l.fail(c.to.Addr().String(), err) // the workload sees the connection close
		return
	}
	join(ctx, client, server, first)
}

func join(ctx context.Context, client, server *relay.Conn, first []byte) {
	defer server.Close()
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	relay.Join(client, server, first)
}

// open connects to Envoy on behalf of a client whose first bytes have been read. It returns those that are still to be sent.
func (l *Loader) open(ctx context.Context, client *relay.Conn, first []byte, c ends, returns int) (*relay.Conn, []byte, error) {
	socket, err := l.socketFor(ctx, c.to, returns)
	if err != nil {
		return nil, nil, err
	}
	dial := func(socket string) (*relay.Conn, error) { return l.dial(socket, c) }
	if port, detects := l.detecting.Port(c.to); detects {
		return port.Open(client, first, dial)
	}
	if t := l.tableFor(c.to); t != nil && socket == xds.UnlistedSocket {
		return l.openByHost(ctx, t, client, first, c)
	}
	server, err := dial(socket)
	return server, first, err
}

// dial connects to one of Envoy's sockets, which will get the connection's addresses first.
func (l *Loader) dial(socket string, c ends) (*relay.Conn, error) {
	conn, err := l.connect(socket)
	if err != nil {
		return nil, err
	}
	server := relay.Wrap(conn)
	server.Header = c.header()
	return server, nil
}

// socketFor waits until a destination is loaded, and names the socket of Envoy that can take a connection to it. The choice
// follows the control plane's answer, not what Envoy has: a connection to a host must never reach the outbound traffic policy.
func (l *Loader) socketFor(ctx context.Context, to netip.AddrPort, returns int) (string, error) {
	if returns > maxReturns {
		return "", errNoListener
	}
	if returns > 0 && !backoff.Sleep(ctx, time.Millisecond<<(returns-1)) {
		return "", ctx.Err()
	}
	if _, detects := l.detecting.Port(to); detects && returns == 0 || l.aliasListens(to) {
		return xds.LoadedSocket, nil
	}
	e, err := l.use("", to.Addr())
	if err != nil {
		return "", err
	}
	socket := xds.UnlistedSocket // without an entry, the sidecar has every host at that address
	if e != nil {
		err = l.await(ctx, e, func() bool {
			if e.answer != nil && e.answer.listens(to) || l.hosts.headless.hostAt(to) != "" {
				socket = xds.LoadedSocket
			}
			return e.loaded
		})
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, listens := l.hosts.state.Get(xds.ListenerType, listenerName(to.Addr(), uint32(to.Port()))); listens {
		socket = xds.LoadedSocket
	}
	return socket, err
}
