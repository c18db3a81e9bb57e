// Package spiffe serves the SPIFFE Workload API to the application beside a proxy: a certificate and key of its own, and the
// roots by which it verifies others. Clients are those of the SPIFFE project in any language, unchanged.
//
// Both are streamed, and sent again on every stream when they change (X.509-SVID profile of SPIFFE_Workload_API.md). There are
// no JWT-SVIDs. What is served, others decide and say: [Server.SetCertificate], [Server.SetBundles].
//
//	server.go    the service, and what a stream is sent
//	endpoint.go  who may connect
//	usage.go     what clients have, for they cannot acknowledge (pure)
//
// An application gets its proxy's SPIFFE ID with a separate key and an empty subject, so it cannot request xDS. It receives the real
// root CAs, because OpenSSL rejects a local trust anchor without -partial_chain. It cannot acknowledge an update, so a rotation
// allows it 5 s.
package spiffe

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "github.com/spiffe/go-spiffe/v2/proto/spiffe/workload"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
)

const (
	// maxStreams bounds the streams of all clients together. A client has one or two, and a program that forks has one in each
	// of its processes. A message has some 0.7 MB in a federation of 1,000 members, and two wait for a client that does not
	// read: 180 MB if none does.
	maxStreams = 128
	// maxRequest bounds what a client sends, in bytes: nothing, or a token that nobody looks at.
	maxRequest = 64 << 10
	// unreadLimit is how long a message may wait for a client to read the one before. Then the stream ends, for a rotation of
	// the root waits for every stream; who comes back is sent the newest.
	unreadLimit = 10 * time.Second
)

// Certificate is what an application shows. It is not changed once it is served.
type Certificate struct {
	ID     mesh.SPIFFEID
	Serial string   // hexadecimal
	Chain  [][]byte // X.509, DER, leaf first, without the root
	Key    []byte   // PKCS#8, DER
}

// Bundles are what an application verifies others by. They are not changed once they are served.
type Bundles struct {
	// Versions say which they are, to whoever made them.
	Versions []string
	// Roots are those that certify each trust domain: X.509, DER, one behind the other.
	Roots map[mesh.TrustDomain][]byte
}

// Server serves one application.
type Server struct {
	pb.UnimplementedSpiffeWorkloadAPIServer // what is not below
	uid                                     int
	log                                     *slog.Logger

	present atomic.Pointer[answers]
	changed bell.Bell // rung when present changes

	mu    sync.Mutex // guards usage, and serialises changes of present
	usage usage
}

// Anybody stands for every user who can connect: in a pod of Kubernetes each container may have its own.
const Anybody = -1

// New makes a server for programs of user uid, or of Anybody. Clients wait until there is something to serve.
func New(uid int, log *slog.Logger) *Server {
	s := &Server{uid: uid, log: log, usage: newUsage()}
	s.present.Store(&answers{})
	return s
}

// SetCertificate gives the application a certificate in place of the one before.
func (s *Server) SetCertificate(c *Certificate) {
	s.change(func(h *holding) { h.certificate = c })
}

// SetBundles gives the application what it trusts, in place of what it trusted before.
func (s *Server) SetBundles(b *Bundles) {
	s.change(func(h *holding) { h.bundles = b })
}

func (s *Server) change(set func(*holding)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.present.Load().holding
	set(&next)
	s.present.Store(newAnswers(next))
	s.changed.Ring()
}

// Resumed says that there may be clients whose streams ended with another server, and that they have what is served now.
func (s *Server) Resumed() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.usage.left(s.present.Load().holding, time.Now())
}

// InUse tells what clients have: the serial numbers of their certificates, sorted, and the versions of the bundles, if each
// of them has the present ones.
func (s *Server) InUse() (serials, bundles []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.usage.report(s.present.Load().bundles, time.Now())
}

// answers are the messages that are sent; nil as long as something is missing. They are immutable.
type answers struct {
	holding
	svid  *pb.X509SVIDResponse
	roots *pb.X509BundlesResponse
}

func newAnswers(h holding) *answers {
	a := &answers{holding: h}
	if h.bundles == nil {
		return a
	}
	all, foreign := map[string][]byte{}, map[string][]byte{}
	for td, roots := range h.bundles.Roots {
		all["spiffe://"+string(td)] = roots
		if h.certificate != nil && td != h.certificate.ID.TrustDomain {
			foreign["spiffe://"+string(td)] = roots
		}
	}
	a.roots = &pb.X509BundlesResponse{Bundles: all}
	if c := h.certificate; c != nil && len(h.bundles.Roots[c.ID.TrustDomain]) > 0 {
		a.svid = &pb.X509SVIDResponse{FederatedBundles: foreign, Svids: []*pb.X509SVID{{
			SpiffeId: c.ID.String(), X509Svid: slices.Concat(c.Chain...), X509SvidKey: c.Key, Bundle: h.bundles.Roots[c.ID.TrustDomain],
		}}}
	}
	return a
}

// Run serves clients until ctx ends.
func (s *Server) Run(ctx context.Context, l net.Listener) error {
	server := grpc.NewServer(append(rpcerror.ServerOptions(s.log),
		grpc.Creds(&endpoint{}), grpc.MaxRecvMsgSize(maxRequest), grpc.MaxConcurrentStreams(maxStreams),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: time.Minute}),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			if err := admit(ctx, s.uid); err != nil {
				return nil, err
			}
			return handle(ctx, request)
		}),
		grpc.ChainStreamInterceptor(func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			if err := admit(stream.Context(), s.uid); err != nil {
				return err
			}
			return handle(server, stream)
		}))...)
	pb.RegisterSpiffeWorkloadAPIServer(server, s)
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	select {
	case <-ctx.Done():
		server.Stop()
		<-failed
		return ctx.Err()
	case err := <-failed:
		return fmt.Errorf("serve the workload API: %w", err)
	}
}

// FetchX509SVID implements the Workload API.
func (s *Server) FetchX509SVID(_ *pb.X509SVIDRequest, stream grpc.ServerStreamingServer[pb.X509SVIDResponse]) error {
	return s.follow(stream, func(a *answers) (holding, any) {
		if a.svid == nil {
			return holding{}, nil
		}
		return a.holding, a.svid
	})
}

// FetchX509Bundles implements the Workload API.
func (s *Server) FetchX509Bundles(_ *pb.X509BundlesRequest, stream grpc.ServerStreamingServer[pb.X509BundlesResponse]) error {
	return s.follow(stream, func(a *answers) (holding, any) {
		if a.roots == nil {
			return holding{}, nil
		}
		return holding{bundles: a.bundles}, a.roots
	})
}

// follow sends a stream what there is and whatever comes, until it ends. pick gives the message of that stream, nil while
// it is not complete, and what a client then has.
func (s *Server) follow(stream grpc.ServerStream, pick func(*answers) (holding, any)) error {
	s.mu.Lock()
	id, ok := s.usage.open()
	s.mu.Unlock()
	if !ok {
		return status.Errorf(codes.ResourceExhausted, "the limit of %d open streams is reached; an application normally needs one or two", maxStreams)
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.usage.end(id, time.Now())
	}()
	ctx := stream.Context()
	var last holding
	for range s.changed.Watch(ctx) {
		now, message := pick(s.present.Load())
		if message == nil || now == last {
			continue
		}
		s.mu.Lock()
		s.usage.fade(now, time.Now().Add(settle)) // the client can use it before send returns
		s.mu.Unlock()
		if err := send(stream, message); err != nil {
			return err
		}
		last = now
		s.mu.Lock()
		s.usage.sent(id, now, time.Now())
		s.mu.Unlock()
	}
	return ctx.Err()
}

// send does not wait for ever for a client that does not read: gRPC takes one message for it, and the next when that has
// gone. What waits then ends with the stream, after this call: gRPC gives it up only when the caller has returned.
func send(stream grpc.ServerStream, message any) error {
	done := make(chan error, 1)
	go func() { done <- stream.SendMsg(message) }()
	late := time.NewTimer(unreadLimit)
	defer late.Stop()
	select {
	case err := <-done:
		return err
	case <-late.C:
		return status.Errorf(codes.Unavailable, "the client has read nothing for %s", unreadLimit)
	}
}
