package join

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
	"isthmus.dev/isthmus/trust/ca"
)

// Renewals of one member under one root: an honest one asks each hour at most, and once in 30 days if it is answered.
const (
	renewEvery  = 10 * time.Minute
	renewAtOnce = 5
)

// Moves of one member: each is a document, and who was away needs those that followed its own.
const (
	moveEvery   = time.Minute
	movesAtOnce = 4
)

// Registrar keeps the register of members. It is the authority.
type Registrar interface {
	// Renew certifies the key of a member, which has to stay the same, anew: intermediate, then root.
	Renew(context.Context, mesh.ClusterName, crypto.PublicKey) ([]*x509.Certificate, error)
	// Epoch is that of what Renew gives to a member now: it grows when another root signs for it.
	Epoch(mesh.ClusterName) uint64
	// Leave ends a membership, and says until when the name is burnt.
	Leave(context.Context, mesh.ClusterName) (time.Time, error)
	// Move writes down where a member's gateways are now.
	Move(context.Context, mesh.ClusterName, []mesh.Gateway) error
}

// MemberServiceConfig of the authority's service for members.
type MemberServiceConfig struct {
	// Verifier and Trust are the present ones. They are asked at each call: a connection may outlive a membership.
	Verifier func() *anchor.Verifier
	Trust    func() *mesh.Trust
	// Registrar is asked at each call; nil from it: this cluster is not the authority.
	Registrar func() Registrar
	Log       *slog.Logger // nil: none
}

// MemberService is what the authority does for members: it renews their intermediates and lets them leave.
type MemberService struct {
	peerrpc.UnimplementedMembershipServer
	config MemberServiceConfig

	mu sync.Mutex // guards what follows
	// renewals and moves limit those of each member there ever was.
	renewals map[mesh.ClusterName]renewals
	moves    map[mesh.ClusterName]*rate.Limiter
}

// renewals of a member in one epoch.
type renewals struct {
	epoch uint64
	limit *rate.Limiter
}

// NewMemberService makes the service; the gRPC server it is registered with has to hand credentials.TLSInfo to its
// handlers.
func NewMemberService(c MemberServiceConfig) *MemberService {
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return &MemberService{config: c, renewals: map[mesh.ClusterName]renewals{}, moves: map[mesh.ClusterName]*rate.Limiter{}}
}

// caller is the member at the other end, by its certificate alone.
func (m *MemberService) caller(ctx context.Context) (mesh.ClusterName, Registrar, error) {
	info, err := tlsOf(ctx)
	if err != nil {
		return "", nil, status.Error(codes.Unauthenticated, err.Error())
	}
	v, trust, registrar := m.config.Verifier(), m.config.Trust(), m.config.Registrar()
	if v == nil || trust == nil || registrar == nil {
		return "", nil, status.Error(codes.FailedPrecondition, "this cluster is not the federation's authority")
	}
	p, err := v.Verify(info.State.PeerCertificates, anchor.Client)
	if err != nil {
		return "", nil, status.Error(codes.Unauthenticated, err.Error())
	}
	cluster, ok := p.ID.Cluster(trust.Federation)
	if _, member := trust.Member(cluster); !ok || !member || p.ID.Path != mesh.PathFederation {
		return "", nil, status.Errorf(codes.PermissionDenied, "%s is not the control plane of a member", p.ID)
	}
	return cluster, registrar, nil
}

// mayRenew counts a renewal.
func (m *MemberService) mayRenew(c mesh.ClusterName, epoch uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.renewals[c]; r.limit == nil || r.epoch < epoch {
		m.renewals[c] = renewals{epoch: epoch, limit: rate.NewLimiter(rate.Every(version.SoakPeriod(renewEvery)), renewAtOnce)}
	}
	return m.renewals[c].limit.Allow()
}

// Renew implements peerrpc.MembershipServer.
func (m *MemberService) Renew(ctx context.Context, r *joinpb.RenewRequest) (*joinpb.RenewResponse, error) {
	cluster, registrar, err := m.caller(ctx)
	if err != nil {
		return nil, err
	}
	return m.renew(ctx, cluster, registrar, r)
}

// RenewFor is Renew for a member that the caller of this function has verified, by other means than the present anchors. It
// counts with the others.
func (m *MemberService) RenewFor(ctx context.Context, cluster mesh.ClusterName, r *joinpb.RenewRequest) (*joinpb.RenewResponse, error) {
	registrar := m.config.Registrar()
	if registrar == nil {
		return nil, status.Error(codes.FailedPrecondition, "this cluster is not the federation's authority")
	}
	return m.renew(ctx, cluster, registrar, r)
}

func (m *MemberService) renew(ctx context.Context, cluster mesh.ClusterName, registrar Registrar, r *joinpb.RenewRequest) (*joinpb.RenewResponse, error) {
	if !m.mayRenew(cluster, registrar.Epoch(cluster)) {
		return nil, status.Errorf(codes.ResourceExhausted, "cluster %q renews its intermediate CA too often; retry in %v", cluster, renewEvery)
	}
	key, err := ca.CheckRequest(r.GetCsr())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	chain, err := registrar.Renew(ctx, cluster, key)
	if err != nil {
		return nil, rpcerror.Status(err)
	}
	out := &joinpb.RenewResponse{}
	for _, c := range chain {
		out.Chain = append(out.Chain, c.Raw)
	}
	m.config.Log.Info("intermediate CA renewed", "cluster", cluster)
	return out, nil
}

// mayMove counts a move.
func (m *MemberService) mayMove(c mesh.ClusterName) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.moves[c] == nil {
		m.moves[c] = rate.NewLimiter(rate.Every(moveEvery), movesAtOnce)
	}
	return m.moves[c].Allow()
}

// Move implements peerrpc.MembershipServer.
func (m *MemberService) Move(ctx context.Context, r *joinpb.MoveRequest) (*joinpb.MoveResponse, error) {
	cluster, registrar, err := m.caller(ctx)
	if err != nil {
		return nil, err
	}
	gateways, err := document.ParseGateways(r.GetGateways())
	if err == nil && len(gateways) == 0 {
		err = errors.New("a cluster needs at least one gateway address")
	}
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if !m.mayMove(cluster) {
		return nil, status.Errorf(codes.ResourceExhausted, "the gateways of cluster %q change too often; retry in %v", cluster, moveEvery)
	}
	if err := registrar.Move(ctx, cluster, gateways); err != nil {
		return nil, rpcerror.Status(err)
	}
	return &joinpb.MoveResponse{}, nil
}

// Leave implements peerrpc.MembershipServer.
func (m *MemberService) Leave(ctx context.Context, _ *joinpb.LeaveRequest) (*joinpb.LeaveResponse, error) {
	cluster, registrar, err := m.caller(ctx)
	if err != nil {
		return nil, err
	}
	until, err := registrar.Leave(ctx, cluster)
	if err != nil {
		return nil, rpcerror.Status(err)
	}
	m.config.Log.Info("cluster left", "cluster", cluster)
	return &joinpb.LeaveResponse{BurntUntilUnix: until.Unix()}, nil
}
