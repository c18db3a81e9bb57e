package ondemand

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/xds"
)

const (
	// maxReturns is how often Envoy may return a connection because a listener that it has acknowledged is not in every worker yet.
	// The pause before each new attempt doubles from 1 ms, to 4 s in all.
	maxReturns = 12
	// bufferSize is that of each direction of a connection, in bytes.
	bufferSize = 8 << 10
	// acceptPause follows a failed accept, as when the file descriptors have run out.
	acceptPause = 50 * time.Millisecond
)

// ends are the addresses of a workload's connection.
type ends struct{ from, to netip.AddrPort }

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

// Serve accepts the connections that Envoy has no listener for, until ctx ends. Envoy's connection limit bounds their number.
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
			open.Go(func() { l.splice(ctx, conn) })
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
func (l *Loader) splice(ctx context.Context, client net.Conn) {
	defer client.Close()
	defer context.AfterFunc(ctx, func() { _ = client.Close() })()
	in := bufio.NewReaderSize(client, bufferSize)
	line, err := in.ReadSlice('\n')
	if err != nil {
		return // the workload has closed it already
	}
	header := string(line)
	c, err := parseHeader(header)
	if err != nil {
		l.cfg.Log.Warn("closing a connection from envoy", "err", err)
		return
	}
	returns := l.splices.enter(c)
	defer l.splices.leave(c)
	to := l.retarget(ctx, c.to)
	header = fmt.Sprintf("PROXY TCP4 %s %s %d %d\r\n", c.from.Addr(), to.Addr(), c.from.Port(), to.Port())
	server, err := l.dial(ctx, to, returns)
	if err != nil {
		_ = l.fail(c.to.Addr().String(), err) // the workload sees the connection close
		return
	}
	defer server.Close()
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if _, err := io.WriteString(server, header); err != nil {
		return
	}
	var back sync.WaitGroup
	back.Go(func() { relay(client, bufio.NewReaderSize(server, bufferSize), server) })
	relay(server, in, client)
	back.Wait()
}

// dial waits until a destination is loaded, and connects to the listener of Envoy that can take a connection to it. The choice
// follows the control plane's answer, not what Envoy has: a connection to a host must never reach the outbound traffic policy.
func (l *Loader) dial(ctx context.Context, to netip.AddrPort, returns int) (net.Conn, error) {
	if returns > maxReturns {
		return nil, errNoListener
	}
	if returns > 0 && !backoff.Sleep(ctx, time.Millisecond<<(returns-1)) {
		return nil, ctx.Err()
	}
	if l.aliasListens(to) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(l.cfg.Dir, xds.LoadedSocket))
	}
	e, err := l.use("", to.Addr())
	if err != nil {
		return nil, err
	}
	socket := xds.UnlistedSocket // without an entry, the sidecar has every host at that address
	if e != nil {
		err = l.await(ctx, e, func() bool {
			if e.answer != nil && e.answer.listens(to) {
				socket = xds.LoadedSocket
			}
			return e.loaded
		})
	}
	if err != nil {
		return nil, err
	}
	return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(l.cfg.Dir, socket))
}

// relay copies one direction, and passes on its end. An error ends both directions.
func relay(to net.Conn, buffered *bufio.Reader, from net.Conn) {
	for {
		_, err := buffered.Peek(1)
		if half, ok := to.(*net.UnixConn); ok && errors.Is(err, io.EOF) {
			_ = half.CloseWrite() // it fails only if the other direction has ended too
			return
		}
		if err == nil {
			data, _ := buffered.Peek(buffered.Buffered())
			_, err = to.Write(data)
			_, _ = buffered.Discard(len(data))
		}
		if err != nil {
			_, _ = from.Close(), to.Close()
			return
		}
	}
}

// parseHeader reads the line "PROXY TCP4 SOURCE DESTINATION SOURCEPORT DESTINATIONPORT" of the PROXY protocol, version 1.
func parseHeader(line string) (ends, error) {
	if f := strings.Fields(line); len(f) == 6 && f[0] == "PROXY" && f[1] == "TCP4" {
		from, badSource := netip.ParseAddrPort(f[2] + ":" + f[4])
		to, badDestination := netip.ParseAddrPort(f[3] + ":" + f[5])
		if badSource == nil && badDestination == nil {
			return ends{from, to}, nil
		}
	}
	return ends{}, fmt.Errorf("invalid PROXY protocol header %.120q", line)
}
