package catchup

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// Bounds of what a member may ask for. One that slept through ten rotations of a federation of 1,000 clusters lacks 60
// documents of 120 kB: two answers.
const (
	// maxAnswer of one call, in bytes; and at least one document.
	maxAnswer = 4 << 20
	// askEvery and askAtOnce limit the calls of one member to each method.
	askEvery, askAtOnce = 10 * time.Second, 12
	// maxRequest in bytes: the hashes of 12 documents, or a request for a certificate.
	maxRequest = 4 << 10
	// maxMarks is how many hashes are looked at: they reach back 1,000 documents.
	maxMarks = 12
	// idle is how long a connection may have no call.
	idle = 5 * time.Second
)

// ServerOptions are those of the gRPC server of this service, behind the tunnel.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(tunnel.Credentials()),
		grpc.MaxRecvMsgSize(maxRequest), grpc.MaxHeaderListSize(8 << 10), grpc.MaxConcurrentStreams(2),
		grpc.ConnectionTimeout(idle), grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: idle}),
	}
}

// ServerConfig of a Server. All functions have to be set.
type ServerConfig struct {
	Believer *Believer
	// Since gives documents that somebody lacks, as [roster.Roster.Since] does.
	Since func(v document.Version, marks [][32]byte, most int) []*documentpb.Signed
	// Renew is the authority's [join.MemberService.RenewFor].
	Renew func(context.Context, mesh.ClusterName, *joinpb.RenewRequest) (*joinpb.RenewResponse, error)
	Log   *slog.Logger // nil: none
}

// Server is the CatchUp service.
type Server struct {
	peerrpc.UnimplementedCatchUpServer
	config ServerConfig

	mu sync.Mutex // guards limits
	// limits are those of each member that ever called.
	limits map[callsOf]*rate.Limiter
}

// callsOf has the method, so that the requests with which a member answers offers cannot use up those for its renewal.
type callsOf struct {
	member mesh.ClusterName
	method string
}

// NewServer makes the service.
func NewServer(c ServerConfig) *Server {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return &Server{config: c, limits: map[callsOf]*rate.Limiter{}}
}

// caller is the member at the other end, verified now: it may have been thrown out since the handshake.
func (s *Server) caller(ctx context.Context, method string) (mesh.ClusterName, error) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return "", status.Error(codes.Unauthenticated, "request has no peer information")
	}
	info, ok := p.AuthInfo.(credentials.TLSInfo)
	if !ok {
		return "", status.Errorf(codes.Unauthenticated, "request over %T, not TLS", p.AuthInfo)
	}
	c, err := s.config.Believer.Verify(info.State.PeerCertificates)
	if err != nil {
		return "", status.Error(codes.Unauthenticated, err.Error())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := callsOf{c, method}
	if s.limits[calls] == nil {
		s.limits[calls] = rate.NewLimiter(rate.Every(askEvery), askAtOnce)
	}
	if !s.limits[calls].Allow() {
		return "", status.Errorf(codes.ResourceExhausted, "cluster %q sends too many requests; retry in %v", c, askEvery)
	}
	return c, nil
}

// Missed implements peerrpc.CatchUpServer.
func (s *Server) Missed(r *joinpb.MissedRequest, out grpc.ServerStreamingServer[documentpb.Signed]) error {
	c, err := s.caller(out.Context(), "Missed")
	if err != nil {
		return err
	}
	missed := s.config.Since(document.Version{Term: r.GetTerm(), Seq: r.GetSeq()}, marksOf(r), maxAnswer)
	for _, d := range missed {
		if err := out.Send(d); err != nil {
			return err
		}
	}
	s.config.Log.Info("sending missed federation documents to a member", "cluster", c, "documents", len(missed))
	return nil
}

func marksOf(r *joinpb.MissedRequest) (out [][32]byte) {
	for _, mark := range r.GetDocuments() {
		if len(mark) == 32 && len(out) < maxMarks {
			out = append(out, [32]byte(mark))
		}
	}
	return out
}

// Renew implements peerrpc.CatchUpServer. Who has no more than a leaf, stolen perhaps, does not count as the member: its
// renewals are left to whoever has the key of the intermediate.
func (s *Server) Renew(ctx context.Context, r *joinpb.RenewRequest) (*joinpb.RenewResponse, error) {
	c, err := s.caller(ctx, "Renew")
	if err != nil {
		return nil, err
	}
	key, err := ca.CheckRequest(r.GetCsr())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	hash, err := ca.KeyHash(key)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	d := s.config.Believer.Document()
	if d == nil {
		return nil, status.Error(codes.FailedPrecondition, "this cluster has not joined a federation")
	}
	if m, ok := d.Member(c); !ok || d.Certified(m) != hash {
		return nil, status.Errorf(codes.PermissionDenied, "the request is not signed by the intermediate CA of cluster %q", c)
	}
	return s.config.Renew(ctx, c, r)
}
