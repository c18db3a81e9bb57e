package crowd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/cataloguepb"
	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// port serves all members. The SNI selects one.
type port struct {
	peerrpc.UnimplementedSyncServer
	peerrpc.UnimplementedRelayServer
	crowd *Crowd
}

func (c *Crowd) newServer() *grpc.Server {
	base, pace := anchor.Base(), rate.NewLimiter(handshakes, handshakes)
	base.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		m := c.named(hello.ServerName)
		if m == nil { // a gateway closes without an alert, which probes rely on
			return nil, errors.Join(fmt.Errorf("there is no member %q here", hello.ServerName), hello.Conn.Close())
		}
		if !pace.Allow() {
			return nil, errors.New("busy: try again")
		}
		return anchor.TLS{
			Verifier: c.anchors, Certificate: func() (*tls.Certificate, error) { return m.certificate, nil },
			Allow: anchor.Path(mesh.PathFederation), Protocols: []string{mesh.ALPNSync, mesh.ALPNGossip},
		}.Server(), nil
	}
	server := grpc.NewServer(append(streams.ServerOptions(nil), grpc.Creds(dispatcher{credentials.NewTLS(base), c}))...)
	peerrpc.RegisterSyncServer(server, port{crowd: c})
	peerrpc.RegisterRelayServer(server, port{crowd: c})
	return server
}

// dispatcher takes gossip connections away from gRPC.
type dispatcher struct {
	credentials.TransportCredentials
	crowd *Crowd
}

func (d dispatcher) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := d.TransportCredentials.ServerHandshake(raw)
	secured, ok := info.(credentials.TLSInfo)
	if err != nil || !ok || secured.State.NegotiatedProtocol != mesh.ALPNGossip {
		return conn, info, err
	}
	from, _ := tunnel.PeerOf(secured.State)
	if err := d.crowd.acceptGossip(d.crowd.named(secured.State.ServerName), from, conn); err != nil {
		return nil, nil, err
	}
	return nil, nil, credentials.ErrConnDispatched
}

// named returns the member with an SNI name, or nil.
func (c *Crowd) named(serverName string) *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.of[serverName]
}

func (p port) member(ctx context.Context) (*member, error) {
	if from, ok := peer.FromContext(ctx); ok {
		if info, ok := from.AuthInfo.(credentials.TLSInfo); ok {
			return p.crowd.named(info.State.ServerName), nil // the handshake has found it
		}
	}
	return nil, status.Error(codes.Unauthenticated, "no server name")
}

// Subscribe implements peerrpc.SyncServer.
func (p port) Subscribe(g grpc.BidiStreamingServer[cataloguepb.SubscribeRequest, cataloguepb.SubscribeResponse]) error {
	m, err := p.member(g.Context())
	if err != nil {
		return err
	}
	return m.publisher.Subscribe(g)
}

// Observe implements peerrpc.SyncServer.
func (p port) Observe(g grpc.BidiStreamingServer[observepb.ObserveRequest, observepb.ObserveResponse]) error {
	m, err := p.member(g.Context())
	if err != nil {
		return err
	}
	return m.exporter.Observe(g)
}

// Listen implements peerrpc.RelayServer. It keeps the stream open, and never requests a call back.
func (port) Listen(_ *peerrpc.ListenRequest, g grpc.ServerStreamingServer[peerrpc.CallBack]) error {
	<-g.Context().Done()
	return nil
}
