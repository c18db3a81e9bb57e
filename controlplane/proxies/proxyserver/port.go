package proxyserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/controlplane/proxies/balance"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
)

// Port is where proxies connect: a Unix socket, and optionally a TCP port. It is closed at first. Closing it closes its connections.
type Port struct {
	config   Config
	server   *grpc.Server
	guard    *transport.Guard
	requests chan portRequest
	balancer *balance.Balancer // of the TCP port
}

type portRequest struct {
	open bool
	done chan struct{}
}

// Open makes the port serve proxies. It returns once the port listens, or ctx has ended. A failure to listen ends Server.Run.
func (p *Port) Open(ctx context.Context) { p.set(ctx, true) }

// Close makes the port reject connections.
func (p *Port) Close(ctx context.Context) { p.set(ctx, false) }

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

func (p *Port) set(ctx context.Context, open bool) {
	r := portRequest{open: open, done: make(chan struct{})}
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
	var open bool
	group, serving, stop := stoppableGroup(ctx)
	defer func() { stop(); _ = group.Wait() }()
	for {
		var r portRequest
		select {
		case <-serving.Done():
			return group.Wait()
		case r = <-p.requests:
		}
		if r.open != open {
			stop()
			if err := group.Wait(); err != nil {
				return err
			}
			open = r.open
			group, serving, stop = stoppableGroup(ctx)
			listeners, err := p.listen(ctx, open)
			if err != nil {
				return err
			}
			for _, l := range listeners {
				ctx := serving
				group.Go(func() error { return p.serve(ctx, l) })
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

func (p *Port) listen(ctx context.Context, open bool) ([]net.Listener, error) {
	if !open {
		return nil, nil
	}
	socket, err := netlisten.Private(p.config.Socket)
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
func (p *Port) serve(ctx context.Context, l net.Listener) error {
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	guarded := p.guard.Listener(boundListener{Listener: l, bind: func(c net.Conn) func() bool { return context.AfterFunc(ctx, func() { c.Close() }) }})
	err := p.server.Serve(guarded)
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("serve %s: %w", l.Addr(), err)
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
