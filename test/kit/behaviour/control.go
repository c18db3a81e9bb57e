package behaviour

import (
	"context"
	"net"
	"sync/atomic"
)

const controlName = "without a mesh"

// loopback is the path without a mesh.
type loopback struct {
	steady, old loopbackServer
	moved       atomic.Bool
}

type loopbackServer struct {
	plain, grpc net.Listener
	stop        func()
}

func newLoopback(servers *Servers) (*loopback, error) {
	l := &loopback{}
	if err := l.steady.start(servers, "steady"); err != nil {
		return nil, err
	}
	if err := l.old.start(servers, Old); err != nil {
		l.steady.stop()
		return nil, err
	}
	return l, nil
}

func (s *loopbackServer) start(servers *Servers, name string) (err error) {
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	if s.plain, err = config.Listen(context.Background(), "tcp", "127.0.0.1:0"); err != nil {
		return err
	}
	if s.grpc, err = config.Listen(context.Background(), "tcp", "127.0.0.1:0"); err != nil {
		_ = s.plain.Close()
		return err
	}
	s.stop = servers.Serve(name, s.grpc, s.plain)
	return nil
}

func (l *loopback) path() Path {
	disturbed := loopbackRoute(func() *loopbackServer {
		if l.moved.Load() {
			return &l.steady
		}
		return &l.old
	})
	return Path{Name: controlName, Steady: loopbackRoute(func() *loopbackServer { return &l.steady }), Disturbed: disturbed, Job: disturbed}
}

func loopbackRoute(resolve func() *loopbackServer) Route {
	route := Route{}
	for _, protocol := range All {
		route[protocol] = Target{Host: "localhost", Dial: func(ctx context.Context) (net.Conn, error) {
			listener := resolve().plain
			if protocol == GRPC {
				listener = resolve().grpc
			}
			return (&net.Dialer{KeepAlive: -1}).DialContext(ctx, "tcp", listener.Addr().String())
		}}
	}
	return route
}

func (l *loopback) move() {
	l.moved.Store(true)
	l.old.stop()
}

func (l *loopback) close() {
	l.old.stop()
	l.steady.stop()
}
