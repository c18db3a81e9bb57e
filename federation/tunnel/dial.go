package tunnel

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpsproxy"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// Dialer reaches other members' control planes through their gateways.
type Dialer struct {
	// Trust, Verifier and Certificate are those of [Config].
	Trust       func() *mesh.Trust
	Verifier    func() *anchor.Verifier
	Certificate func() (*tls.Certificate, error)
	// Unresolved, if not nil, returns further gateways of a member, whose names only the HTTP proxy can resolve.
	Unresolved func(mesh.ClusterName) []mesh.Gateway
	// Connect opens the connection to a gateway; nil dials TCP, through HTTPS_PROXY if that is set.
	Connect func(ctx context.Context, gateway netip.AddrPort) (net.Conn, error)
	// ConnectTimeout of one gateway, default 1 s; the TLS handshake then has HandshakeTimeout, default 3 s.
	ConnectTimeout, HandshakeTimeout time.Duration

	only []mesh.Gateway // replaces the member's gateways; see Through
}

// Dial connects to member for one ALPN protocol: its gateways in the document's order, the next where one fails. The
// peer is verified to be exactly that member's control plane, so a gateway that leads elsewhere is a failure too.
func (d *Dialer) Dial(ctx context.Context, member mesh.ClusterName, protocol string) (net.Conn, error) {
	return d.reach(ctx, member, func(f mesh.FederationName) *tls.Config {
		config := anchor.TLS{
			Verifier: d.Verifier, Certificate: d.Certificate,
			Allow: anchor.Only(mesh.SPIFFEID{
				TrustDomain: mesh.TrustDomainOf(member, f), Path: mesh.PathFederation,
			}),
			ServerName: mesh.FederationSNI(member, f), Protocols: []string{protocol},
		}.Client()
		config.VerifyConnection = distrusting(config.VerifyConnection)
		return config
	})
}

// Through returns a Dialer that uses only one gateway address, for whichever member it dials.
func (d *Dialer) Through(gateway mesh.Gateway) *Dialer {
	through := *d
	through.only = []mesh.Gateway{gateway}
	return &through
}

// reach tries the gateways of a member, with the configuration for a federation.
func (d *Dialer) reach(ctx context.Context, member mesh.ClusterName, configure func(mesh.FederationName) *tls.Config) (net.Conn, error) {
	t := d.Trust()
	if t == nil {
		return nil, fmt.Errorf("dial cluster %q: this cluster has not joined a federation", member)
	}
	m, ok := t.Member(member)
	if !ok {
		return nil, fmt.Errorf("dial cluster %q: it is not a member of %s", member, t.Federation)
	}
	gateways := m.Gateways
	if d.only != nil {
		gateways = d.only
	} else if d.Unresolved != nil {
		gateways = slices.Concat(gateways, d.Unresolved(member))
	}
	if len(gateways) == 0 {
		return nil, hint.Wrap(fmt.Errorf("dial cluster %q: the federation document lists no gateway with a known address for it", member),
			"run on that cluster: isthmus cluster set-gateway HOST:PORT")
	}
	config := configure(t.Federation)
	var failed []error
	for _, g := range gateways {
		conn, err := d.gateway(ctx, g, config)
		if err == nil {
			return conn, nil
		}
		at := g.String()
		if g.Address.Addr().IsValid() {
			at = g.Address.String()
		}
		failed = append(failed, fmt.Errorf("gateway %s: %w", at, err))
		if ctx.Err() != nil {
			break
		}
	}
	return nil, fmt.Errorf("dial cluster %q: %w", member, errors.Join(failed...))
}

// gateway connects through one gateway. If the HTTP proxy fails, in the handshake too, it tries without the proxy,
// unless the gateway has only a name.
func (d *Dialer) gateway(ctx context.Context, g mesh.Gateway, config *tls.Config) (net.Conn, error) {
	timeout, connect := orDefault(d.ConnectTimeout, time.Second), d.Connect
	var proxied error
	if connect == nil {
		connect = func(ctx context.Context, g netip.AddrPort) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "tcp", g.String())
		}
		resolved, unresolved := g.Address.String(), !g.Address.Addr().IsValid()
		if unresolved {
			resolved = g.String()
		}
		raw, err := httpsproxy.ThroughProxy(ctx, g.String(), resolved)
		if err == nil {
			if raw, err = d.secure(ctx, raw, config); err == nil {
				return raw, nil
			}
		}
		if unresolved {
			return nil, err
		}
		if !errors.Is(err, httpsproxy.ErrNoProxy) {
			proxied = err
		}
	}
	connecting, cancel := context.WithTimeout(ctx, timeout)
	raw, err := connect(connecting, g.Address)
	cancel()
	if err != nil {
		return nil, errors.Join(proxied, fmt.Errorf("connect: %w", err))
	}
	conn, err := d.secure(ctx, raw, config)
	if err != nil {
		return nil, errors.Join(proxied, err)
	}
	return conn, nil
}

// secure makes the TLS handshake, and closes raw if that fails.
func (d *Dialer) secure(ctx context.Context, raw net.Conn, config *tls.Config) (net.Conn, error) {
	shaking, cancel := context.WithTimeout(ctx, orDefault(d.HandshakeTimeout, 3*time.Second))
	defer cancel()
	conn := tls.Client(Track(raw), config)
	if err := conn.HandshakeContext(shaking); err != nil {
		raw.Close()
		return nil, fmt.Errorf("TLS: %w", err)
	}
	if got := conn.ConnectionState().NegotiatedProtocol; got != config.NextProtos[0] {
		conn.Close()
		return nil, fmt.Errorf("peer negotiated ALPN protocol %q, expected %q", got, config.NextProtos[0])
	}
	return conn, nil
}

func orDefault(d, otherwise time.Duration) time.Duration {
	if d <= 0 {
		return otherwise
	}
	return d
}
