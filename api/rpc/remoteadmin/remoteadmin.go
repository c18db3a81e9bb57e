// Package remoteadmin is the client side of a control plane's --admin-listen port: the credential file and the handshake.
//
// A connection is mutual TLS 1.3. ALPN selects the admin API or the metrics API. The server then sends one [Greeting], so
// that a denied client learns the reason, and from there on the connection carries what the local socket would.
package remoteadmin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
)

// ServerName is the name in the server's certificate. Clients verify it, not the address, so any route to the port works.
const ServerName = "admin.isthmus"

// ALPN protocols.
const (
	ProtocolAdmin   = "isthmus-admin/1"   // gRPC
	ProtocolMetrics = "isthmus-metrics/1" // HTTP/1.1
)

const (
	// maxSkew is how far the two clocks may differ. Certificates are backdated by as much.
	maxSkew = 5 * time.Minute
	// dialTimeout limits connecting, the TLS handshake and the greeting together.
	dialTimeout = 15 * time.Second
	maxGreeting = 4 << 10
)

// Greeting is the server's first line, as JSON. An empty Error admits the client.
type Greeting struct {
	Time  time.Time `json:"time"`
	Error string    `json:"error,omitempty"`
	Code  string    `json:"code,omitempty"`
	Hint  string    `json:"hint,omitempty"`
}

var errForeign = errors.New("the server's certificate is from another CA")

// Dial connects to the credential's control plane and returns when that has admitted the credential.
func (c *Credential) Dial(ctx context.Context, protocol string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", c.Address)
	if err != nil {
		return nil, c.unreachable(ctx, err, "check that the control plane is running with --admin-listen, and that no firewall blocks the port")
	}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: ServerName, NextProtos: []string{protocol}, Certificates: []tls.Certificate{c.pair},
		// verifyServer replaces the standard verification, which could not tell a wrong clock from a wrong server.
		InsecureSkipVerify: true, VerifyConnection: c.verifyServer,
	})
	greeting, err := readGreeting(conn)
	switch closed := !stop(); {
	case errors.Is(err, errForeign):
		err = hint.Code(fmt.Errorf("the credential in %s was not issued by the server at %s", c.path, c.Address), "credential_foreign")
		err = exit.With(exit.NotAllowed, hint.Wrap(err, "use that cluster's credential, or correct the address in the file; a control plane that lost its data needs new credentials"))
	case err != nil || closed:
		err = c.unreachable(ctx, err, "check that the address in the credential file is the control plane's --admin-listen port")
	default:
		err = c.checkGreeting(greeting, conn.ConnectionState().PeerCertificates[0], time.Now())
	}
	if err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

func (c *Credential) unreachable(ctx context.Context, err error, fix string) error {
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return ctx.Err()
	case ctx.Err() != nil:
		err = errors.New("no response")
	}
	return hint.Wrap(hint.Code(fmt.Errorf("connect to the control plane at %s: %w", c.Address, err), exit.CodeUnreachable), fix)
}

// verifyServer checks everything but the validity period, which checkGreeting checks once the clocks are known to agree.
func (c *Credential) verifyServer(state tls.ConnectionState) error {
	leaf := state.PeerCertificates[0] // crypto/tls has rejected a server without one
	if leaf.CheckSignatureFrom(c.ca) != nil || !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || leaf.VerifyHostname(ServerName) != nil {
		return errForeign
	}
	return nil
}

// readGreeting reads byte by byte, because what follows the line belongs to the caller.
func readGreeting(conn io.Reader) (g Greeting, err error) {
	var line []byte
	for next := make([]byte, 1); len(line) < maxGreeting; line = append(line, next[0]) {
		if _, err := io.ReadFull(conn, next); err != nil {
			return g, err
		}
		if next[0] == '\n' {
			return g, json.Unmarshal(line, &g)
		}
	}
	return g, errors.New("the server's greeting is too long")
}

func (c *Credential) checkGreeting(g Greeting, server *x509.Certificate, now time.Time) error {
	if skew := now.Sub(g.Time).Abs(); skew > maxSkew {
		err := fmt.Errorf("the clocks differ by %s: this machine has %s, the control plane at %s has %s",
			skew.Round(time.Second), now.UTC().Format(time.RFC3339), c.Address, g.Time.UTC().Format(time.RFC3339))
		return hint.Wrap(hint.Code(err, "clock_skew"), "synchronize the wrong clock, on Linux with: timedatectl set-ntp true")
	}
	if now.After(server.NotAfter) {
		return hint.Code(fmt.Errorf("the certificate of the server at %s has expired", c.Address), exit.CodeUnreachable)
	}
	if g.Error != "" {
		err := fmt.Errorf("the control plane at %s denied the credential in %s: %s", c.Address, c.path, g.Error)
		return exit.With(exit.NotAllowed, hint.Wrap(hint.Code(err, g.Code), g.Hint))
	}
	return nil
}
