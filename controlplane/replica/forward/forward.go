// Package forward gives every replica on a plain machine the sockets and ports of the leader: the admin API, the metrics API and the
// local gateway's registration.
//
// A replica holds its listeners from its start, so they stay open when it is elected. A follower passes each connection to the leader
// through a tunnel, and the leader passes its own and the tunnels' to its servers. TLS ends at the leader, which has the credentials.
package forward

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/net/netutil"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/netlisten"
)

// Service names one of the leader's servers. Replicas of different releases exchange the values.
type Service string

// The services.
const (
	Admin     Service = "admin"      // admin.sock
	Metrics   Service = "metrics"    // metrics.sock
	Gateway   Service = "gateway"    // gateway.sock
	AdminPort Service = "admin-port" // --admin-listen
	Observers Service = "observers"  // --observe-listen
)

// Services returns all of them.
func Services() []Service { return []Service{Admin, Metrics, Gateway, AdminPort, Observers} }

const (
	// leaderWait is how long a connection waits for a leader. A gRPC client gives up after 20 s, and would hide the reason.
	leaderWait = 18 * time.Second
	// retryAfter is the pause after a failure to accept a connection or to reach the leader.
	retryAfter = 100 * time.Millisecond
	// maxConnections limits those of one TCP port. It is above the leader's own limit, which closes unauthenticated ones first.
	maxConnections = 1024
)

// Config of a Forwarder.
type Config struct {
	// Name is this replica's.
	Name string
	// Listeners are this replica's sockets and ports. That of Admin must be a Unix socket. Run closes them.
	Listeners map[Service]net.Listener
	// Origin has this replica's paths and addresses. Hosts returns the value for its field of that name.
	Origin platform.Origin
	Hosts  func() []string
	// Dial connects to the leader's listener for a protocol. It fails at once while this replica leads.
	Dial func(ctx context.Context, protocol string) (net.Conn, error)
	Log  *slog.Logger
}

// Forwarder passes connections to the leader's servers.
type Forwarder struct {
	config Config
	queues map[Service]*netlisten.Queue
}

// New returns a Forwarder; call Run next.
func New(c Config) *Forwarder {
	f := &Forwarder{config: c, queues: map[Service]*netlisten.Queue{}}
	for _, service := range Services() {
		f.queues[service] = netlisten.NewQueue(netlisten.QueueAddr(service))
	}
	return f
}

// Listener returns the listener that the leader's server for a service must use. The RemoteAddr of its connections is a *platform.Origin.
func (f *Forwarder) Listener(service Service) net.Listener { return f.queues[service] }

// Run accepts this replica's clients until ctx ends.
func (f *Forwarder) Run(ctx context.Context) error {
	var listeners sync.WaitGroup
	for service, l := range f.config.Listeners {
		if service == AdminPort || service == Observers {
			l = netutil.LimitListener(l, maxConnections)
		}
		listeners.Go(func() { acceptAll(ctx, l, func(conn net.Conn) { f.pass(ctx, service, conn) }) })
	}
	listeners.Wait()
	return nil
}

// acceptAll calls handle concurrently for each connection. When ctx ends, it closes l and waits for those calls.
func acceptAll(ctx context.Context, l net.Listener, handle func(net.Conn)) {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	for {
		conn, err := l.Accept()
		if err == nil {
			handlers.Go(func() { handle(conn) })
		} else if errors.Is(err, net.ErrClosed) || !backoff.Sleep(ctx, retryAfter) { // out of file descriptors or memory
			return
		}
	}
}

// pass gives a client to the leader, which may become this replica while the client waits.
func (f *Forwarder) pass(ctx context.Context, service Service, client net.Conn) {
	origin, err := f.originOf(service, client)
	if err != nil {
		f.config.Log.Warn("cannot identify a client of the admin socket", "err", err)
		client.Close()
		return
	}
	waiting, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for waiting.Err() == nil {
		var tunnel net.Conn
		if tunnel, err = f.openTunnel(waiting, header{Service: service, Origin: origin}); err == nil {
			splice(ctx, client, tunnel)
			return
		}
		pause, stop := context.WithTimeout(waiting, retryAfter)
		taken := f.queues[service].Offer(pause, originConn{Conn: client, origin: origin})
		if !taken {
			<-pause.Done() // a closed listener refuses at once
		}
		if stop(); taken {
			return
		}
	}
	if ctx.Err() == nil {
		f.config.Log.Warn("rejected a client, because this replica cannot reach a leader", "service", service, "err", err)
	}
	f.reject(ctx, service, client)
}

func (f *Forwarder) originOf(service Service, client net.Conn) (*platform.Origin, error) {
	origin := f.config.Origin
	origin.Address = client.RemoteAddr().String()
	switch service {
	case Admin:
		uid, err := netlisten.PeerUser(client.(*net.UnixConn))
		if err != nil {
			return nil, err
		}
		origin.User = netlisten.UserName(uid)
	case Observers:
		origin.Hosts = f.config.Hosts()
	}
	return &origin, nil
}

// originConn tells a server where its client is.
type originConn struct {
	net.Conn
	origin *platform.Origin
}

func (c originConn) RemoteAddr() net.Addr { return c.origin }
