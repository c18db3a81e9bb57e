package suspect

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
)

// probe is one test of whether a peer's proxy runs.
//
// It sends a ClientHello with a key share that sidecars do not use, and closes the connection when the HelloRetryRequest
// arrives. That takes a working Envoy, but no signature. It never reaches the application, and Envoy counts no TLS error.
type probe struct {
	peer peer
	// addresses are dialled at once, and one answer is enough. A slot has those of its cluster's gateways.
	addresses []netip.AddrPort
	// serverName is empty for a server without a sidecar, whose kernel only has to accept the connection.
	serverName string
	timeout    time.Duration
}

// result is the outcome of a probe.
type result struct {
	peer     peer
	answered bool
	// refused is set if an endpoint or a slot turns connections away: its sidecar or its application is dead.
	refused bool
}

// gatewayServerName matches no filter chain, so a gateway closes the connection at once.
const gatewayServerName = "probe.invalid"

func (p probe) run(ctx context.Context, marked bool) result {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	results, all := make(chan result), result{peer: p.peer}
	for _, address := range p.addresses {
		go func() { results <- p.try(ctx, address, marked) }()
	}
	for range p.addresses {
		if r := <-results; r.answered {
			all.answered, all.refused = true, r.refused
			cancel()
		} else if !all.answered {
			all.refused = all.refused || r.refused
		}
	}
	return all
}

func (p probe) try(ctx context.Context, address netip.AddrPort, marked bool) result {
	at, err := transport.Parse(address.String())
	if err != nil {
		return result{}
	}
	if marked {
		at = at.Marked(bootstrap.Mark)
	}
	conn, err := at.Dial(ctx)
	if err != nil {
		return result{refused: errors.Is(err, syscall.ECONNREFUSED) && p.peer.slot == ""} // a slot's address is its gateway's
	}
	defer conn.Close()
	if p.serverName == "" {
		return result{answered: true}
	}
	server := &replyWatcher{Conn: conn}
	// The protocols make the server treat this as a sidecar's connection, and choose the HTTP filter chain if it has one.
	config := &tls.Config{ServerName: p.serverName, NextProtos: []string{"isthmus", "h2"}, MinVersion: tls.VersionTLS13}
	config.CurvePreferences = []tls.CurveID{tls.X25519MLKEM768, tls.CurveP256} // only the first gets a key share
	err = tls.Client(server, config).HandshakeContext(ctx)
	// A close shows that the process at the address runs. For a slot that is the gateway, which has not reached the pod.
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	return result{answered: server.replied || closed && p.peer.slot == "", refused: closed && !server.replied && !p.peer.isGateway()}
}

// replyWatcher ends the handshake when the server has sent anything, and notes that.
type replyWatcher struct {
	net.Conn
	replied bool
}

func (w *replyWatcher) Read(b []byte) (int, error) {
	n, err := w.Conn.Read(b)
	if n > 0 {
		w.replied, err = true, net.ErrClosed
	}
	return 0, err
}
