package proxyserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/internal/balance"
	"isthmus.dev/isthmus/internal/transport"
	"isthmus.dev/isthmus/mesh"
)

// forwardTimeout limits the connection attempt to a leader of an earlier release.
const forwardTimeout = 5 * time.Second

// Port is where proxies connect: a Unix socket, and optionally a TCP port. It is closed at first. Changing its mode closes its connections.
type Port struct {
	config   Config
	server   *grpc.Server
	guard    *transport.Guard
	requests chan portRequest
	balancer *balance.Balancer // of the TCP port
}

// portMode is what a Port does. The zero value is closed.
type portMode struct {
	open    bool
	forward string // if set, connections go to this address
}

type portRequest struct {
	mode portMode
	done chan struct{}
}

// Open makes the port serve proxies. It returns once the port listens, or ctx has ended. A failure to listen ends Server.Run.
func (p *Port) Open(ctx context.Context) { p.set(ctx, portMode{open: true}) }

// Close makes the port reject connections.
func (p *Port) Close(ctx context.Context) { p.set(ctx, portMode{}) }

// Forward makes the port pass connections to another control plane's port for proxies.
func (p *Port) Forward(ctx context.Context, address string) {
	p.set(ctx, portMode{open: true, forward: address})
}

// SetShare sets the number of proxies that this replica should have. 0 means no limit.
func (p *Port) SetShare(n int) { p.balancer.SetShare(n) }

// Drain makes the proxies move to other replicas, and leaves the port closed.
func (p *Port) Drain(ctx context.Context) {
	p.balancer.Drain(ctx)
	p.Close(ctx)
}

// identified counts the stream of ctx as load of a proxy.
func (p *Port) identified(ctx context.Context, id mesh.ProxyID) {
	if from, ok := peer.FromContext(ctx); ok {
		p.balancer.Identify(from.Addr, id)
	}
}

func (p *Port) set(ctx context.Context, mode portMode) {
	r := portRequest{mode: mode, done: make(chan struct{})}
	select {
	case p.requests <- r:
	case <-ctx.Done():
		return
	}
	select {
	case <-r.done:
	case <-ctx.Done():
	}
}

func (p *Port) run(ctx context.Context) error {
	defer p.server.Stop()
	var mode portMode
	group, serving, stop := stoppableGroup(ctx)
	defer func() { stop(); _ = group.Wait() }()
	for {
		var r portRequest
		select {
		case <-serving.Done():
			return group.Wait()
		case r = <-p.requests:
		}
		if r.mode != mode {
			stop()
			if err := group.Wait(); err != nil {
				return err
			}
			mode = r.mode
			group, serving, stop = stoppableGroup(ctx)
			listeners, err := p.listen(ctx, mode)
			if err != nil {
				return err
			}
			for _, l := range listeners {
				ctx, forward := serving, mode.forward
				group.Go(func() error { return p.serve(ctx, l, forward) })
			}
		}
		close(r.done)
	}
}

func stoppableGroup(ctx context.Context) (*errgroup.Group, context.Context, context.CancelFunc) {
	ctx, stop := context.WithCancel(ctx)
	group, ctx := errgroup.WithContext(ctx)
	return group, ctx, stop
}

func (p *Port) listen(ctx context.Context, mode portMode) ([]net.Listener, error) {
	if !mode.open {
		return nil, nil
	}
	socket, err := admin.Listen(ctx, p.config.Socket)
	if err != nil {
		return nil, err
	}
	if p.config.SharedSocket { // it has the same TLS as the TCP port
		if err := os.Chmod(p.config.Socket, 0o666); err != nil {
			return nil, errors.Join(fmt.Errorf("open the socket for proxies to other users: %w", err), socket.Close())
		}
	}
	if p.config.Listen == "" {
		return []net.Listener{socket}, nil
	}
	tcp, err := transport.ListenTCP(ctx, p.config.Listen)
	if err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	return []net.Listener{socket, p.balancer.Listener(tcp)}, nil
}

// serve handles a listener's connections, and closes it and them when ctx ends.
func (p *Port) serve(ctx context.Context, l net.Listener, forward string) (err error) {
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	guarded := p.guard.Listener(boundListener{Listener: l, bind: func(c net.Conn) func() bool { return context.AfterFunc(ctx, func() { c.Close() }) }})
	if forward == "" {
		err = p.server.Serve(guarded)
	}
	for forward != "" && err == nil {
		var conn net.Conn
		if conn, err = guarded.Accept(); err == nil {
			go forwardConn(conn, forward)
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("serve %s: %w", l.Addr(), err)
}

// forwardConn copies bytes between conn and address until either side closes.
func forwardConn(conn net.Conn, address string) {
	defer conn.Close()
	transport.Known(conn) // the other control plane applies its own limits
	leader, err := net.DialTimeout("tcp", address, forwardTimeout)
	if err != nil {
		return
	}
	var copying sync.WaitGroup
	for _, way := range [][2]net.Conn{{leader, conn}, {conn, leader}} {
		copying.Go(func() {
			_, _ = io.Copy(way[0], way[1]) // the proxy reconnects whatever the cause
			way[0].Close()
		})
	}
	copying.Wait()
}

// boundListener ties each connection to something that may close it. bind returns the function that unties it.
type boundListener struct {
	net.Listener
	bind func(net.Conn) func() bool
}

func (l boundListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &boundConn{Conn: conn, unbind: l.bind(conn)}, nil
}

type boundConn struct {
	net.Conn
	unbind func() bool
}

func (c *boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}
