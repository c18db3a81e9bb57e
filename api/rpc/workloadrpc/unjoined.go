package workloadrpc

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"sync"
)

// This file lets a gateway ask its control plane whether the cluster has joined a federation.
//
// Before the cluster joins there is no CA, so the response cannot be authenticated. It only decides whether a gateway that has
// never served reports ready. The question is a TLS handshake on the port for proxies, and the response is the ALPN protocol
// that the control plane selects. A gateway therefore needs no other port and no RBAC permission, in any namespace.

// protocol is selected only by a control plane whose cluster has not joined.
const protocol = "isthmus-unjoined/1"

// AnswerUnjoined makes a control plane's TLS configuration respond to [AskJoined]. It returns server.
func AnswerUnjoined(server *tls.Config, joined func() bool) *tls.Config {
	config := sync.OnceValues(placeholder)
	server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if !slices.Contains(hello.SupportedProtos, protocol) || joined() {
			return nil, nil
		}
		return config()
	}
	return server
}

// placeholder returns a configuration with a certificate that no client trusts. It can complete only the client's half of a
// handshake, so no RPC can follow.
func placeholder() (*tls.Config, error) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, fmt.Errorf("create a placeholder key: %w", err)
	}
	template := &x509.Certificate{}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		return nil, fmt.Errorf("create a placeholder certificate: %w", err)
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, NextProtos: []string{protocol},
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		// In TLS 1.3 the client finishes first. The server then fails, because the pool is empty.
		ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool(),
	}, nil
}

// AskJoined reports whether the cluster of the control plane that dial connects to has joined a federation.
// An error means that the state is unknown.
func AskJoined(ctx context.Context, dial func(context.Context) (net.Conn, error)) (joined bool, err error) {
	raw, err := dial(ctx)
	if err != nil {
		return false, err
	}
	defer raw.Close()
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{protocol, "h2"},
		InsecureSkipVerify: true, // see the package comment; no data is exchanged
	})
	if err := conn.HandshakeContext(ctx); err != nil {
		return false, fmt.Errorf("ask whether the cluster has joined a federation: %w", err)
	}
	return conn.ConnectionState().NegotiatedProtocol != protocol, nil
}
