package observability

import (
	"context"
	"net"
	"os"

	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/telemetry/door"
	"isthmus.dev/isthmus/controlplane/telemetry/promapi"
	"isthmus.dev/isthmus/controlplane/trace/jaegerapi"
	"isthmus.dev/isthmus/internal/transport"
)

// Observers is what the admin API says of programs elsewhere. Where every address of this machine is listened at, its name is told.
func (s *Server) Observers() *admin.Observers {
	o := &admin.Observers{Book: s.observers, Address: s.config.ObserveListen}
	if host, port, err := net.SplitHostPort(o.Address); err == nil {
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			if name, err := os.Hostname(); err == nil {
				o.Address = net.JoinHostPort(name, port)
			}
		}
	}
	return o
}

// serveObservers answers programs elsewhere until ctx ends, if they may ask at all. What is asked on this machine does not wait
// for them: they have a handler of their own.
func (s *Server) serveObservers(ctx context.Context) error {
	if s.config.ObserveListen == "" {
		return nil
	}
	book, err := s.observers()
	if err != nil {
		return err
	}
	host, _, err := net.SplitHostPort(s.config.ObserveListen)
	if err != nil {
		return err
	}
	listener, err := transport.ListenTCP(ctx, s.config.ObserveListen)
	if err != nil {
		return err
	}
	handler := promapi.Handler(s.telemetry.Queries(), s.own(), s.config.Log, jaegerapi.Handler(s.Traces(), s.config.Log))
	return door.Serve(ctx, listener, door.Config{Book: book, Host: host, Handler: handler, Log: s.config.Log})
}
