package observability

import (
	"context"
	"net"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/telemetry/jaegerapi"
	"isthmus.dev/isthmus/controlplane/telemetry/observerport"
	"isthmus.dev/isthmus/controlplane/telemetry/promapi"
)

// Observers is what the admin API says of programs elsewhere. Where every address of this machine is listened at, its name is told.
func (s *Server) Observers() *Observers {
	return &Observers{Book: s.observers, Address: platform.ClientAddress(s.config.ObserveListen)}
}

// serveObservers answers programs elsewhere until ctx ends, if they may ask at all. What is asked on this machine does not wait
// for them: they have a handler of their own.
func (s *Server) serveObservers(ctx context.Context) error {
	if s.config.ObserveListen == "" && s.config.ObserveListener == nil {
		return nil
	}
	book, err := s.observers()
	if err != nil {
		return err
	}
	listener, host := s.config.ObserveListener, ""
	if listener == nil {
		if host, _, err = net.SplitHostPort(s.config.ObserveListen); err != nil {
			return err
		}
		if listener, err = transport.ListenTCP(ctx, s.config.ObserveListen); err != nil {
			return err
		}
	}
	handler := promapi.Handler(s.telemetry.Queries(), s.own(), s.config.Log, jaegerapi.Handler(s.Traces(), s.config.Log))
	return observerport.Serve(ctx, listener, observerport.Config{Book: book, Host: host, Forwarders: followers{}, Handler: handler, Log: s.config.Log})
}

// followers are the replicas that forward their connections to the leader.
type followers struct{}

// HostsOf returns the names of the replica that a client has connected to.
func (followers) HostsOf(client net.Addr) []string {
	if origin, ok := client.(*platform.Origin); ok {
		return origin.Hosts
	}
	return nil
}
