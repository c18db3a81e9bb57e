package federation

import (
	"context"
	"crypto/x509"
	"net"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/federation/authority/catchup"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/observe/exchange"
	"isthmus.dev/isthmus/federation/streams"
)

// serve starts the tunnel and its gRPC servers in group: catalogues and the authority's register for members, joining for
// clients with a token, and documents for members that missed a rotation.
func (c *Core) serve(ctx context.Context, group *errgroup.Group, listener net.Listener) {
	m := c.membership
	protect := grpc.ChainUnaryInterceptor(c.tunnel.ProtectReplies(changesMembership))
	count := grpc.ChainStreamInterceptor(c.relay.CountInbound(peerrpc.Sync_Subscribe_FullMethodName))
	guard := append(c.members.Guard(changesMembership), protect, count)
	common := slices.Concat(rpcerror.ServerOptions(c.log), rpcerror.CheckRelease("this cluster"))
	noteReleases := grpc.ChainStreamInterceptor(c.unsupported.intercept)
	members := grpc.NewServer(slices.Concat(streams.ServerOptions(c.log), []grpc.ServerOption{noteReleases}, common, guard)...)
	peerrpc.RegisterSyncServer(members, syncServer{c.publisher, c.telemetry})
	adminrpc.RegisterChangesServer(members, &changesServer{core: c, budget: make(chan struct{}, 1)})
	peerrpc.RegisterIstioServer(members, &istioServer{core: c})
	peerrpc.RegisterClientsServer(members, &clientsServer{core: c, budget: make(chan struct{}, 1)})
	peerrpc.RegisterDrainServer(members, &drainServer{core: c, budget: make(chan struct{}, 1)})
	peerrpc.RegisterRelayServer(members, c.relay)
	peerrpc.RegisterSuccessorServer(members, c.transfer.Successor())
	peerrpc.RegisterAddressesServer(members, c.addresses.Server())
	peerrpc.RegisterHubsServer(members, c.hubs.Server())
	register := join.NewMemberService(join.MemberServiceConfig{
		Verifier: m.Verifier, Trust: m.Trust, Registrar: c.addresses.Guard(m.Registrar), Log: c.log,
	})
	peerrpc.RegisterMembershipServer(members, register)
	joiners := grpc.NewServer(append(join.ServerOptions(), common...)...)
	peerrpc.RegisterJoinServer(joiners, join.NewServer(join.ServerConfig{Tokens: m.Tokens(), Admitter: m.Admitter, Log: c.log}))
	late := grpc.NewServer(append(catchup.ServerOptions(), common...)...)
	peerrpc.RegisterCatchUpServer(late, catchup.NewServer(catchup.ServerConfig{
		Believer: c.believer, Since: m.Roster().Since, Renew: register.RenewFor, Log: c.log,
	}))
	group.Go(func() error { return c.tunnel.Serve(ctx, c.relay.Listener(listener)) })
	group.Go(func() error { return transport.Serve(ctx, members, c.tunnel.Sync()) })
	group.Go(func() error { return transport.Serve(ctx, joiners, c.tunnel.Join()) })
	group.Go(func() error { return transport.Serve(ctx, late, c.tunnel.CatchUp()) })
}

// changesMembership reports whether an RPC may change its caller's entry in the federation document.
func changesMembership(fullMethod string) bool {
	return strings.HasPrefix(fullMethod, "/"+peerrpc.Membership_ServiceDesc.ServiceName+"/")
}

// syncServer serves catalogues and telemetry to members. The methods of Service take precedence over the unimplemented ones
// that Publisher embeds.
type syncServer struct {
	*streams.Publisher
	*exchange.Service
}

// lateMember says why a member may not catch up here.
func (c *Core) lateMember(chain []*x509.Certificate) error {
	_, err := c.believer.Verify(chain)
	return err
}
