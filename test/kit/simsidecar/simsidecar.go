// Package simsidecar simulates the agent of a sidecar, so that one process can put the load of thousands on a control plane.
//
// A Sidecar opens what proxy opens, with the same dialer and retry delays: one connection for xDS, health,
// inspection, tap, metrics and spans. It has no Envoy, so it acknowledges each response at once.
package simsidecar

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/xds/stream"
)

// Port is the HTTP port of every service.
const Port = 8080

// Peer is a workload that a sidecar exchanges requests with, and the service that receives them.
type Peer struct {
	traffic.Party
	Service mesh.Host
}

// Config describes a Sidecar.
type Config struct {
	ControlPlane transport.Address
	Identity     *Identity
	// Hosts are loaded on demand.
	Hosts []mesh.Host
	// The workload sends one request per second to each of Servers, and receives as many from each of Clients.
	Servers, Clients []Peer
	// Watched is one of Hosts, whose endpoint updates Status reports separately.
	Watched mesh.Host
	// Observe, if set, is called with each xDS resource that arrives.
	Observe func(typeURL, name string, body []byte)
}

// Status is what a Sidecar has done so far.
type Status struct {
	// Replica is the address of the replica that has the xDS stream, and HealthReplica of the one with the other streams. They are empty
	// without a connection.
	Replica, HealthReplica string
	// Configured is when the sidecar first had the routes of all its hosts.
	Configured time.Time
	// Updated is when the endpoints of Config.Watched last changed.
	Updated time.Time
	// Streams counts xDS streams. Bytes is the size of their responses, of which WatchedBytes were endpoints of Config.Watched.
	Streams, Bytes, WatchedBytes int
	// Reports and Spans count the metrics reports and the spans that the control plane has acknowledged.
	Reports, Spans int
	Renewals       int
}

// Sidecar is one simulated agent. Its methods may be called concurrently.
type Sidecar struct {
	config   Config
	identity atomic.Pointer[Identity]
	uplink   transport.Uplink
	unready  atomic.Bool
	changed  bell.Bell                  // signals a new identity or readiness
	renewed  chan struct{}              // of capacity 1; ends the xDS stream
	orders   chan *workloadpb.HealthAck // of capacity 1; asks for a renewal

	mu     sync.Mutex // guards status
	status Status
}

// New returns a sidecar whose application is ready.
func New(c Config) *Sidecar {
	s := &Sidecar{config: c, renewed: make(chan struct{}, 1), orders: make(chan *workloadpb.HealthAck, 1)}
	s.identity.Store(c.Identity)
	s.uplink.Dial = func() (*grpc.ClientConn, error) { return s.identity.Load().dial(c.ControlPlane) }
	return s
}

// Run connects, and reconnects, until ctx ends.
func (s *Sidecar) Run(ctx context.Context) {
	var parts sync.WaitGroup
	for _, run := range []func(context.Context){s.followXDS, s.reportHealth, s.renew} {
		parts.Go(func() { run(ctx) })
	}
	parts.Wait()
}

// SetReady changes the application's readiness.
func (s *Sidecar) SetReady(ready bool) {
	s.unready.Store(!ready)
	s.changed.Ring()
}

// Status returns the current status.
func (s *Sidecar) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

func (s *Sidecar) record(change func(*Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.status)
}

// Identity is a sidecar's certificate and the trust anchors that came with it. It is immutable.
type Identity struct {
	certificate  *tls.Certificate // nil before the first one
	anchors      [sha256.Size]byte
	verifier     *anchor.Verifier
	controlPlane mesh.SPIFFEID
}

// Redeem exchanges a bootstrap token for a certificate.
func Redeem(ctx context.Context, controlPlane transport.Address, token []byte) (*Identity, error) {
	t := &workloadpb.Token{}
	if err := proto.Unmarshal(token, t); err != nil {
		return nil, fmt.Errorf("decode the bootstrap token: %w", err)
	}
	anonymous, err := newIdentity(nil, t.GetAnchorPem(), t.GetControlPlane())
	if err != nil {
		return nil, err
	}
	return anonymous.issue(ctx, controlPlane, &workloadpb.IssueRequest{TokenId: t.GetId(), TokenSecret: t.GetSecret()})
}

// Enroll exchanges a pod's service account token for a certificate.
func Enroll(ctx context.Context, at transport.Address, anchorPEM []byte, controlPlane, token string) (*Identity, error) {
	anonymous, err := newIdentity(nil, anchorPEM, controlPlane)
	if err != nil {
		return nil, err
	}
	return anonymous.issue(ctx, at, &workloadpb.IssueRequest{ServiceAccountToken: token})
}

func newIdentity(certificate *tls.Certificate, anchorPEM []byte, controlPlane string) (*Identity, error) {
	verifier, err := anchor.NewVerifier(anchorPEM, nil)
	if err != nil {
		return nil, err
	}
	id, err := mesh.ParseSPIFFEID(controlPlane)
	return &Identity{certificate: certificate, anchors: sha256.Sum256(anchorPEM), verifier: verifier, controlPlane: id}, err
}

// issue requests a certificate for a new key.
func (id *Identity) issue(ctx context.Context, at transport.Address, request *workloadpb.IssueRequest) (*Identity, error) {
	key, err := ca.NewKey()
	if err != nil {
		return nil, err
	}
	if request.Csr, err = ca.RequestFor(key); err != nil {
		return nil, err
	}
	conn, err := id.dial(at)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	response, err := workloadrpc.NewIdentityClient(conn).Issue(ctx, request)
	if err != nil {
		return nil, fmt.Errorf("request a certificate from %s: %w", at, err)
	}
	leaf, err := x509.ParseCertificate(response.GetChain()[0])
	if err != nil {
		return nil, err
	}
	return newIdentity(&tls.Certificate{Certificate: response.GetChain(), PrivateKey: key, Leaf: leaf}, response.GetAnchorPem(), response.GetControlPlane())
}

// dialing limits the handshakes of all sidecars. Real agents each have their own CPU. Here thousands of handshakes would share one
// process, and time out in it instead of in the control plane.
var dialing = make(chan struct{}, 64)

func (id *Identity) dial(at transport.Address) (*grpc.ClientConn, error) {
	end := anchor.TLS{Verifier: func() *anchor.Verifier { return id.verifier }, Allow: anchor.Only(id.controlPlane), ServerName: "controlplane", Protocols: []string{"h2"}}
	if id.certificate != nil {
		end.Certificate = func() (*tls.Certificate, error) { return id.certificate, nil }
	}
	return grpc.NewClient("passthrough:///controlplane", slices.Concat(stream.DialOptions(), []grpc.DialOption{
		rpcerror.SendRelease(),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			dialing <- struct{}{}
			defer func() { <-dialing }()
			return at.DialTLS(ctx, end.Client())
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(), grpc.WithReadBufferSize(transport.ReadBuffer),
	})...)
}
