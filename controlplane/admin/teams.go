package admin

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/httpserver"
)

// These limits keep teams from starving the control plane. When all connections are taken, the team with the most loses one.
const (
	teamConnections = 128
	teamStreams     = 32 // of one connection
	teamRequests    = 8  // that run at once, of all teams
	// teamConnectionAge makes a client reconnect before its tokens expire. gRPC adds up to 10%.
	teamConnectionAge = 8 * time.Minute
)

// ServeTeams is [Server.Serve] for connections whose remote address is a [scope.Peer]. Each client sees only its namespaces, and any
// other connection nothing. The Registry must hand its writes over to the client.
func (s *Server) ServeTeams(ctx context.Context, listener net.Listener) error {
	running := semaphore.NewWeighted(teamRequests)
	limit := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if err := running.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer running.Release(1)
		if err := checkFiles(scope.PeerOf(ctx).Scope, request); err != nil {
			return nil, err
		}
		return handle(ctx, request)
	}
	return s.serve(ctx, httpserver.LimitListener(listener, teamConnections), slices.Concat(scope.ServerOptions(), []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(limit), grpc.MaxConcurrentStreams(teamStreams),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionAge: teamConnectionAge, Time: 30 * time.Second}),
	}))
}

// checkFiles denies a request whose files have an object outside the scope. Even a dry run would reveal whether it exists.
func checkFiles(allowed scope.Scope, request any) error {
	var files []config.File
	var namespace string
	switch r := request.(type) {
	case *adminpb.ApplyRequest:
		namespace = r.GetDefaultNamespace()
		for _, f := range r.GetFiles() {
			files = append(files, config.File{Name: f.GetName(), Data: f.GetYaml()})
		}
	case interface {
		GetChanges() []*adminpb.ExplainChange
		GetNamespace() string
	}:
		namespace = r.GetNamespace()
		for _, c := range r.GetChanges() {
			files = append(files, config.File{Name: c.GetText(), Data: c.GetYaml()})
		}
	}
	objects, _ := config.DecodeForKubernetes(files, namespaceOf(namespace)) // the method reports the findings
	for _, o := range objects {
		if err := allowed.Require(o.Namespace); err != nil {
			return fmt.Errorf("%s:%d: %w", o.File, o.Line, err)
		}
	}
	return nil
}
