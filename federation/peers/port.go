package peers

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc"

	catpb "isthmus.dev/isthmus/api/catalogue"
	obspb "isthmus.dev/isthmus/api/observe"
	"isthmus.dev/isthmus/api/rpc/joinrpc"
	"isthmus.dev/isthmus/api/rpc/syncrpc"
	"isthmus.dev/isthmus/federation/catchup"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint/wire"
)

// servers makes what answers on the tunnel: catalogues and the authority's register to members, joining to anybody with
// a token, documents to members that slept.
func (c *Core) servers() (members, joiners, late *grpc.Server) {
	m := c.membership
	protect := grpc.ChainUnaryInterceptor(c.tunnel.ProtectReplies(changesMembership))
	members = grpc.NewServer(slices.Concat(streams.ServerOptions(c.log), wire.ServerOptions(c.log), []grpc.ServerOption{protect})...)
	syncrpc.RegisterSyncServer(members, syncServer{publisher: c.publisher, exporter: c.observers.exporter, core: c})
	register := join.NewMemberService(join.MemberServiceConfig{
		Verifier: m.Verifier, Trust: m.Trust, Registrar: m.Registrar, Log: c.log,
	})
	joinrpc.RegisterMembershipServer(members, register)
	joiners = grpc.NewServer(append(join.ServerOptions(), wire.ServerOptions(c.log)...)...)
	joinrpc.RegisterJoinServer(joiners, join.NewServer(join.ServerConfig{Tokens: m.Tokens(), Admitter: m.Admitter, Log: c.log}))
	late = grpc.NewServer(append(catchup.ServerOptions(), wire.ServerOptions(c.log)...)...)
	joinrpc.RegisterCatchUpServer(late, catchup.NewServer(catchup.ServerConfig{
		Believer: c.believer, Since: m.Roster().Since, Renew: register.RenewFor, Log: c.log,
	}))
	return members, joiners, late
}

// changesMembership reports whether an RPC may change its caller's entry in the federation document.
func changesMembership(fullMethod string) bool {
	return strings.HasPrefix(fullMethod, "/"+joinrpc.Membership_ServiceDesc.ServiceName+"/")
}

// syncServer is what answers members: catalogues, what was counted about calls, and single ones (tap.go).
type syncServer struct {
	syncrpc.UnimplementedSyncServer
	publisher *streams.Publisher
	exporter  *stream.Exporter
	core      *Core
}

// Subscribe implements syncrpc.SyncServer.
func (s syncServer) Subscribe(g grpc.BidiStreamingServer[catpb.SubscribeRequest, catpb.SubscribeResponse]) error {
	return s.publisher.Subscribe(g)
}

// Observe implements syncrpc.SyncServer.
func (s syncServer) Observe(g grpc.BidiStreamingServer[obspb.ObserveRequest, obspb.ObserveResponse]) error {
	return s.exporter.Observe(g)
}

// Traces implements syncrpc.SyncServer.
func (s syncServer) Traces(ctx context.Context, r *obspb.TracesRequest) (*obspb.TracesResponse, error) {
	return s.core.tracers.answer(ctx, r)
}
