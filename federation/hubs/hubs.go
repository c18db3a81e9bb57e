// Package hubs gives the members that can only dial out their ports at hubs. The authority cluster chooses a port from the range
// that the hub offers, and records it in a join token or in the federation document.
package hubs

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
)

const (
	// askTimeout limits the request to a hub, and moveTimeout a member's request to the authority cluster, which asks the hubs.
	askTimeout, moveTimeout = 3 * time.Second, 20 * time.Second
	maxMessageBytes         = 1 << 10
)

// Config configures a Service. Only InUse and Ports are optional.
type Config struct {
	Membership *membership.Membership
	// Ports are those that this cluster offers as a hub.
	Ports tunnels.Ports
	// Conn returns the connection to a member, or nil.
	Conn func(context.Context, mesh.ClusterName) grpc.ClientConnInterface
	// Withdraw forgets a move of this cluster that the authority cluster has not accepted yet.
	Withdraw func() error
	// InUse is called until it succeeds, once this cluster is the authority of a federation that has tunnels.
	InUse func(context.Context) error
	Log   *slog.Logger
}

// Service runs on every member. It is safe for concurrent use.
type Service struct {
	config Config
	mu     sync.Mutex // held from the choice of a port until it is recorded
}

// New returns a Service.
func New(config Config) *Service { return &Service{config: config} }

// Run waits for the occasion to call Config.InUse.
func (s *Service) Run(ctx context.Context) error {
	m := s.config.Membership
	for range m.Roster().Watch(ctx) {
		d := m.Roster().Current()
		carried := func(m document.Member) bool { return len(m.Via) > 0 }
		if s.config.InUse == nil || d == nil || !m.IsAuthority() || !slices.ContainsFunc(d.Members, carried) {
			continue
		}
		retry := backoff.Backoff{Min: time.Second, Max: time.Minute}
		for err := s.config.InUse(ctx); err != nil && retry.Wait(ctx); err = s.config.InUse(ctx) {
			s.config.Log.Warn("cannot raise the data format yet", "err", err)
		}
		break
	}
	<-ctx.Done()
	return nil
}

// CreateToken creates a join token that reserves a port at each hub. A member that rejoins keeps its ports by default.
func (s *Service) CreateToken(ctx context.Context, g join.Grant, hubs []string) (token string, expires time.Time, err error) {
	m := s.config.Membership
	if d := m.Roster().Current(); d != nil && g.Rejoin {
		if member, ok := d.Member(g.Cluster); ok {
			g.Via = member.Via
		}
	}
	if len(hubs) == 0 || !m.IsAuthority() {
		return m.CreateToken(g)
	}
	err = s.assign(ctx, g.Cluster, hubs, func(via []mesh.Tunnel) (err error) {
		g.Via = via
		token, expires, err = m.CreateToken(g)
		return err
	})
	return token, expires, err
}

// Use replaces this cluster's gateway addresses by ports at the hubs, and returns the new ones.
func (s *Service) Use(ctx context.Context, hubs []string) ([]mesh.Gateway, error) {
	ctx, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	roster := s.config.Membership.Roster()
	name, _ := s.config.Membership.Self()
	d := roster.Current()
	if d == nil {
		return nil, membership.Alone()
	}
	if err := checkHubs(d.Document, name, hubs); err != nil {
		return nil, err
	}
	listed, err := s.request(ctx, d.Authority().Name, hubs)
	if err != nil {
		return nil, err
	}
	for range roster.Watch(ctx) {
		if d = roster.Current(); d == nil || d.Version.Seq < listed {
			continue
		}
		if self, ok := d.Member(name); ok {
			return self.Gateways, s.config.Withdraw()
		}
	}
	return nil, hint.Code(fmt.Errorf("wait for the federation document with this cluster's tunnels: %w", ctx.Err()), "timeout")
}

// request returns the number of the first federation document that has the ports.
func (s *Service) request(ctx context.Context, authority mesh.ClusterName, hubs []string) (seq uint64, err error) {
	conn := s.config.Conn(ctx, authority)
	if conn == nil {
		err := fmt.Errorf("the authority cluster %q assigns the ports of hubs, and is unreachable", authority)
		return 0, hint.Wrap(hint.Code(err, join.CodeUnreachable), "repeat the command when 'isthmus cluster list' shows it as ready")
	}
	request := &peerrpc.AssignPortsRequest{Hubs: strings.Join(hubs, ",")}
	response, err := peerrpc.NewHubsClient(conn).AssignPorts(ctx, request, grpc.MaxCallRecvMsgSize(maxMessageBytes))
	return response.GetSeq(), err
}

// portsOf returns the ports that a hub offers.
func (s *Service) portsOf(ctx context.Context, hub mesh.ClusterName) (ports tunnels.Ports, err error) {
	if self, _ := s.config.Membership.Self(); hub == self {
		return s.config.Ports, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var response *peerrpc.HubPortsResponse
	conn := s.config.Conn(ctx, hub)
	if conn != nil {
		response, err = peerrpc.NewHubsClient(conn).HubPorts(ctx, &peerrpc.HubPortsRequest{}, grpc.MaxCallRecvMsgSize(maxMessageBytes))
	}
	if conn == nil || err != nil {
		return ports, refused(codeUnreachable, "repeat the command when 'isthmus cluster list' shows it as ready",
			"the control plane of hub %q is unreachable, so its ports are unknown", hub)
	}
	if err := ports.UnmarshalText([]byte(response.GetPorts())); err != nil {
		return ports, fmt.Errorf("the ports of hub %q: %w", hub, err)
	}
	return ports, nil
}

// Server returns the service for other members.
func (s *Service) Server() peerrpc.HubsServer { return server{service: s} }

type server struct {
	peerrpc.UnimplementedHubsServer
	service *Service
}

func (v server) HubPorts(context.Context, *peerrpc.HubPortsRequest) (*peerrpc.HubPortsResponse, error) {
	return &peerrpc.HubPortsResponse{Ports: v.service.config.Ports.String()}, nil
}

func (v server) AssignPorts(ctx context.Context, r *peerrpc.AssignPortsRequest) (*peerrpc.AssignPortsResponse, error) {
	caller, _ := tunnel.PeerCluster(ctx)
	authority := v.service.config.Membership.Authority()
	switch {
	case authority == nil:
		return nil, status.Error(codes.FailedPrecondition, "this cluster is not the authority")
	case len(r.GetHubs()) > maxMessageBytes:
		return nil, status.Error(codes.InvalidArgument, "the list of hubs is too long")
	}
	record := func(via []mesh.Tunnel) error { return authority.MoveBehind(caller, via) }
	if err := v.service.assign(ctx, caller, strings.Split(r.GetHubs(), ","), record); err != nil {
		return nil, rpcerror.Status(err)
	}
	return &peerrpc.AssignPortsResponse{Seq: v.service.config.Membership.Trust().Seq}, nil
}
