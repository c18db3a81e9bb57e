package replica

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/trust/anchor"
)

// This file connects the replicas of a control plane to their leader, with mutual TLS.
//
// Each leader generates a key and stores it beside the CA keys, in an [Announcement]. Both ends of a connection prove that they have
// it. This works before the cluster has a CA, and a deposed leader cannot reach replicas that have read its successor's announcement.

// handshakeTimeout limits a connection attempt.
const handshakeTimeout = 5 * time.Second

var errOtherKey = errors.New("the peer does not have the current leader's key")

// Announcement says how to reach one leader. It is comparable.
type Announcement struct {
	Name    string         `json:"name"`
	Address netip.AddrPort `json:"address"`
	// Seed is the private key.
	Seed [ed25519.SeedSize]byte `json:"seed"`
}

// NewAnnouncement returns an announcement with a new key.
func NewAnnouncement(name string, address netip.AddrPort) Announcement {
	a := Announcement{Name: name, Address: address}
	rand.Read(a.Seed[:]) // never fails
	return a
}

// ParseAnnouncement decodes an announcement. That of no data is zero.
func ParseAnnouncement(data []byte) (a Announcement, err error) {
	if len(data) == 0 {
		return a, nil
	}
	if err := json.Unmarshal(data, &a); err != nil {
		return Announcement{}, fmt.Errorf("decode the leader's announcement: %w", err)
	}
	return a, nil
}

// config returns the TLS configuration of either end.
func (a Announcement) config() (*tls.Config, error) {
	key := ed25519.NewKeyFromSeed(a.Seed[:])
	public := key.Public().(ed25519.PublicKey)
	template := &x509.Certificate{} // only the key is verified
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		return nil, fmt.Errorf("create the certificate for replicas: %w", err)
	}
	c := anchor.Base()
	c.Certificates = []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}
	c.ClientAuth, c.InsecureSkipVerify = tls.RequireAnyClientCert, true
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 || !public.Equal(s.PeerCertificates[0].PublicKey) {
			return errOtherKey
		}
		return nil
	}
	return c, nil
}

// Dial connects to the leader's listener for a protocol.
func (a Announcement) Dial(ctx context.Context, protocol string) (net.Conn, error) {
	config, err := a.config()
	if err != nil {
		return nil, err
	}
	config.NextProtos = []string{protocol}
	dialer := tls.Dialer{Config: config, NetDialer: &net.Dialer{Timeout: handshakeTimeout}}
	conn, err := dialer.DialContext(ctx, "tcp", a.Address.String())
	if err != nil {
		return nil, fmt.Errorf("connect to the leader %s at %s: %w", a.Name, a.Address, err)
	}
	return conn, nil
}

// LinkServer is the leader's end. It passes each connection to the listener of its ALPN protocol. The zero value is ready.
type LinkServer struct {
	mu        sync.Mutex // guards listeners
	listeners map[string]*netlisten.Queue
}

// Listener returns the listener for a protocol. Connections for a protocol without one are rejected.
func (s *LinkServer) Listener(protocol string) net.Listener {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listeners == nil {
		s.listeners = map[string]*netlisten.Queue{}
	}
	l := netlisten.NewQueue(netlisten.QueueAddr(protocol))
	s.listeners[protocol] = l
	return l
}

func (s *LinkServer) find(protocol string) *netlisten.Queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listeners[protocol]
}

// Serve accepts connections until ctx ends, and closes l.
func (s *LinkServer) Serve(ctx context.Context, l net.Listener, a Announcement, log *slog.Logger) error {
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	base, err := a.config()
	if err != nil {
		return err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if len(hello.SupportedProtos) != 1 || s.find(hello.SupportedProtos[0]) == nil {
			return nil, errors.New("unknown protocol")
		}
		c := base.Clone()
		c.NextProtos = hello.SupportedProtos
		return c, nil
	}}
	var handshakes sync.WaitGroup
	defer handshakes.Wait()
	for guarded := transport.NewGuard(transport.Bounds{}, log).Listener(l); ; {
		conn, err := guarded.Accept()
		if ctx.Err() != nil && err != nil {
			return nil
		} else if err != nil {
			return fmt.Errorf("accept connections of replicas: %w", err)
		}
		handshakes.Go(func() {
			if !s.hand(ctx, conn, config) {
				conn.Close()
			}
		})
	}
}

// hand reports whether a listener has taken the connection.
func (s *LinkServer) hand(ctx context.Context, raw net.Conn, config *tls.Config) bool {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn := tls.Server(raw, config)
	if conn.HandshakeContext(ctx) != nil {
		return false
	}
	transport.Known(raw)
	return s.find(conn.ConnectionState().NegotiatedProtocol).Offer(ctx, conn)
}
