// Package adminport serves --admin-listen. It authenticates each connection by its admin credential, and passes it to
// the server of the admin API or of the metrics API. The package api/rpc/remoteadmin describes the handshake.
package adminport

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/rpc/remoteadmin"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/trust/observer"
	"isthmus.dev/isthmus/trust/store"
)

// Directory holds the CA and the list of admin credentials, below the data directory.
const Directory = "admins"

// acceptRetry is the pause after a failed accept, which means that the process is out of file descriptors or memory.
const acceptRetry = 100 * time.Millisecond

// Config of a Port.
type Config struct {
	// Dir is the control plane's data directory.
	Dir string
	// Keeper stores the credentials for the next leader; nil if Dir is durable.
	Keeper store.Keeper
	// Listen is HOST:PORT; empty: credentials can be managed, but nothing is served.
	Listen string
	// Listener, if set, is served instead of a listener at Listen.
	Listener net.Listener
	// Listening is called once Run accepts connections, or has nothing to serve.
	Listening func()
	// Now is the clock by which credentials are judged; nil: time.Now.
	Now func() time.Time
	Log *slog.Logger
}

// Port is the listener and its credentials.
type Port struct {
	config Config
	// Book opens the credentials. It creates their CA on first use.
	Book func() (*observer.Book, error)

	mu   sync.Mutex // guards open
	open map[*conn]bool
}

// New returns a Port; call Run next.
func New(c Config) *Port {
	if c.Now == nil {
		c.Now = time.Now
	}
	p := &Port{config: c, open: map[*conn]bool{}}
	p.Book = sync.OnceValues(func() (*observer.Book, error) {
		dir, err := store.OpenKept(filepath.Join(c.Dir, Directory), c.Keeper)
		if err != nil {
			return nil, err
		}
		return observer.OpenFor(observer.Purpose{
			Holder: "admin", ServerName: remoteadmin.ServerName, Revoke: "isthmus admin credential revoke",
			Create: "create a credential on the control plane's machine: sudo isthmus admin credential create NAME --out FILE",
		}, dir, c.Now)
	})
	return p
}

// Address returns HOST:PORT for clients; empty if nothing is served.
func (p *Port) Address() string { return platform.ClientAddress(p.config.Listen) }

// Server serves the connections of a listener until ctx ends.
type Server func(context.Context, net.Listener) error

// Run serves until ctx ends. It returns at once if there is no address to listen on.
func (p *Port) Run(ctx context.Context, admin, metrics Server) error {
	if p.config.Listen == "" && p.config.Listener == nil {
		p.config.Listening()
		return nil
	}
	book, err := p.Book()
	if err != nil {
		return err
	}
	book.OnRevoked(p.closeRevoked)
	tcp := p.config.Listener
	if tcp == nil {
		if tcp, err = transport.ListenTCP(ctx, p.config.Listen); err != nil {
			return fmt.Errorf("--admin-listen: %w", err)
		}
	}
	p.config.Listening()
	listener := transport.NewGuard(transport.Bounds{Connections: 512, Strangers: 64, Visit: 5 * time.Second}, p.config.Log).Listener(tcp)
	config := &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{remoteadmin.ProtocolAdmin, remoteadmin.ProtocolMetrics}, SessionTicketsDisabled: true,
		// The book verifies the certificate, because a TLS alert could not give the reason for a denial.
		ClientAuth: tls.RequireAnyClientCert, GetCertificate: book.Server(func() []string { return nil }),
	}
	queues := map[string]*netlisten.Queue{remoteadmin.ProtocolAdmin: netlisten.NewQueue(tcp.Addr()), remoteadmin.ProtocolMetrics: netlisten.NewQueue(tcp.Addr())}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return admin(ctx, queues[remoteadmin.ProtocolAdmin]) })
	group.Go(func() error { return metrics(ctx, queues[remoteadmin.ProtocolMetrics]) })
	group.Go(func() error { <-ctx.Done(); return tcp.Close() })
	for ctx.Err() == nil {
		raw, err := listener.Accept()
		if err != nil {
			select {
			case <-time.After(acceptRetry):
			case <-ctx.Done():
			}
			continue
		}
		group.Go(func() error {
			c := &conn{Conn: tls.Server(raw, config), port: p, book: book}
			if !p.admit(ctx, c) || !queues[c.ConnectionState().NegotiatedProtocol].Offer(ctx, c) {
				c.Close()
			}
			return nil
		})
	}
	return group.Wait()
}

// admit makes the handshake and sends the greeting. The listener's guard limits how long that may take.
func (p *Port) admit(ctx context.Context, c *conn) bool {
	if err := c.HandshakeContext(ctx); err != nil || c.ConnectionState().NegotiatedProtocol == "" {
		p.config.Log.Debug("the handshake of a remote admin client failed", "address", c.RemoteAddr().String(), "err", err)
		return false
	}
	c.presented = c.ConnectionState().PeerCertificates
	p.track(c) // before the check, so that no revocation falls between the two
	greeting := remoteadmin.Greeting{Time: p.config.Now()}
	_, denied := c.Credential()
	if denied != nil {
		p.config.Log.Info("denied a remote admin client", "address", c.RemoteAddr().String(), "err", denied)
		greeting.Error, greeting.Code, greeting.Hint = denied.Error(), hint.CodeOf(denied), hint.Of(denied)
	} else {
		transport.Known(c.NetConn())
		p.closeAfter(c, c.leaf().NotAfter.Sub(greeting.Time))
	}
	return json.NewEncoder(c).Encode(greeting) == nil && denied == nil
}

func (p *Port) track(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open[c] = true
}

// closeAfter sets when an open connection is closed. It never postpones that.
func (p *Port) closeAfter(c *conn, wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open[c] {
		c.timers = append(c.timers, time.AfterFunc(wait, func() { c.Close() }))
	}
}

// closeRevoked closes the connections of a certificate.
func (p *Port) closeRevoked(serial string) {
	var revoked []*conn
	p.mu.Lock()
	for c := range p.open {
		if c.leaf().SerialNumber.Text(16) == serial {
			revoked = append(revoked, c)
		}
	}
	p.mu.Unlock()
	for _, c := range revoked {
		if c.revoking.Load() > 0 {
			p.closeAfter(c, responseGrace)
		} else {
			c.Close()
		}
	}
}
