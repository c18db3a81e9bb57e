package hostrun

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/backoff"
)

// acceptPause follows a failed accept, which usually means that descriptors have run out.
const acceptPause = 50 * time.Millisecond

// servers are the goroutines that work for a pod until it is released.
type servers struct {
	stopping chan struct{}
	running  sync.WaitGroup
}

func newServers() *servers { return &servers{stopping: make(chan struct{})} }

// start runs f, whose context is cancelled by stop.
func (s *servers) start(f func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	s.running.Go(func() {
		select {
		case <-s.stopping:
			cancel()
		case <-ctx.Done():
		}
	})
	s.running.Go(func() {
		defer cancel()
		f(ctx)
	})
}

func (s *servers) stop() {
	close(s.stopping)
	s.running.Wait()
}

// accept handles each connection of l, and closes it afterwards.
func (s *servers) accept(l net.Listener, handle func(context.Context, net.Conn)) {
	s.start(func(ctx context.Context) {
		context.AfterFunc(ctx, func() { l.Close() })
		for {
			conn, err := l.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil {
				backoff.Sleep(ctx, acceptPause)
				continue
			}
			s.running.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(ctx, func() { conn.Close() })()
				handle(ctx, conn)
			})
		}
	})
}

// relay joins each connection of l to one that dial opens.
func (s *servers) relay(l net.Listener, dial func(ctx context.Context, client net.Conn) (net.Conn, error)) {
	s.accept(l, func(ctx context.Context, client net.Conn) {
		server, err := dial(ctx, client)
		if err != nil {
			if tcp, ok := client.(*net.TCPConn); ok {
				_ = tcp.SetLinger(0) // a reset is closest to a refused connection
			}
			return
		}
		defer server.Close()
		defer context.AfterFunc(ctx, func() { server.Close() })()
		var back sync.WaitGroup
		back.Go(func() { pass(client, server) })
		pass(server, client)
		back.Wait()
	})
}

// pass copies one direction. An orderly end leaves the other direction open.
func pass(to, from net.Conn) {
	_, err := io.Copy(to, from)
	if half, ok := to.(interface{ CloseWrite() error }); !ok || err != nil || half.CloseWrite() != nil {
		to.Close()
		from.Close()
	}
}
