package peers

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/internal/rpc/clientsync"
	"isthmus.dev/isthmus/mesh"
)

const (
	clientsTimeout  = 2 * time.Second
	maxClientsBytes = 256 << 10
)

// AskClients asks members which of their workloads call a service. The result omits the members that do not respond in
// time, and those of release 0.3.0.
func (c *Core) AskClients(ctx context.Context, members []mesh.ClusterName,
	r *clientsync.ListClientsRequest) map[mesh.ClusterName]*clientsync.ListClientsResponse {
	c.connect(ctx, members...)
	ctx, cancel := context.WithTimeout(ctx, clientsTimeout)
	defer cancel()
	var mu sync.Mutex // guards out
	out := map[mesh.ClusterName]*clientsync.ListClientsResponse{}
	var group errgroup.Group
	group.SetLimit(askAtOnce)
	for _, member := range members {
		conn := c.telemetry.Connection(member)
		if conn == nil {
			continue
		}
		group.Go(func() error {
			response, err := clientsync.NewClientsClient(conn).ListClients(ctx, r, grpc.MaxCallRecvMsgSize(maxClientsBytes))
			if err != nil {
				c.log.Debug("a member listed no clients", "peer", member, "err", err)
				return nil
			}
			mu.Lock()
			defer mu.Unlock()
			out[member] = response
			return nil
		})
	}
	_ = group.Wait() // no goroutine returns an error
	return out
}

// clientsServer implements clientsync.ClientsServer.
type clientsServer struct {
	clientsync.UnimplementedClientsServer
	core *Core
	// busy is full while metrics are read, and for as long again, so that members cannot use more than half a CPU.
	busy chan struct{}
}

func newClientsServer(c *Core) *clientsServer {
	return &clientsServer{core: c, busy: make(chan struct{}, 1)}
}

// ListClients responds to another member.
func (s *clientsServer) ListClients(ctx context.Context, r *clientsync.ListClientsRequest) (*clientsync.ListClientsResponse, error) {
	list := s.core.config.ListClients
	if list == nil {
		return s.UnimplementedClientsServer.ListClients(ctx, r)
	}
	peer, _ := tunnel.PeerCluster(ctx)
	if trust := s.core.membership.Trust(); trust == nil || peer == trust.Self {
		return nil, status.Error(codes.PermissionDenied, "only another member can list clients")
	} else if _, member := trust.Member(peer); !member {
		return nil, status.Errorf(codes.PermissionDenied, "cluster %q is not a member of %s", peer, trust.Federation)
	}
	select {
	case s.busy <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	began := time.Now()
	defer func() { time.AfterFunc(time.Since(began), func() { <-s.busy }) }()
	return list(peer, r), nil
}
