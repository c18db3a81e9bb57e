// Package admin is the API behind the CLI: gRPC on a Unix socket that only its
// owner can open, apart from the socket of the workloads.
//
// It holds no state. It writes to the [platform.Registry], from where a change comes back to
// the owner of the state like any other, and reads the published snapshot. What the
// federation does (found, join, leave, tokens) is delegated to [Federation].
// Errors travel with code and hint, see api/rpc/rpcerror.
package admin

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/internal/netlisten"
)

// maxRequest bounds one request, in bytes: the files of an apply, and their names.
const maxRequest = config.MaxInputBytes + 16<<20

// Server serves the admin API. Use New.
type Server struct {
	config Config
}

// New makes a server; Run must be called once.
func New(config Config) *Server {
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	return &Server{config: config}
}

// Run listens and serves until ctx ends; its error is then nil. Calls under way get
// a second to end, and another to be cut off.
func (s *Server) Run(ctx context.Context) error {
	listener, err := netlisten.Private(s.config.Socket)
	if err != nil {
		return err
	}
	if s.config.Listening != nil {
		s.config.Listening()
	}
	return s.Serve(ctx, listener)
}

// Serve is Run on a listener that is there already.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	return s.serve(ctx, listener, append(s.config.identifyCallers(), grpc.MaxRecvMsgSize(maxRequest)))
}

// serve serves the clients that the options in access authorize.
func (s *Server) serve(ctx context.Context, listener net.Listener, access []grpc.ServerOption) error {
	options := slices.Concat(rpcerror.ServerOptions(s.config.Logger), rpcerror.CheckRelease("this CLI"), access,
		s.config.afterWhole(), []grpc.ServerOption{adminrpc.HandingOver()})
	server := grpc.NewServer(options...)
	adminrpc.RegisterConfigServer(server, &objects{config: s.config})
	adminrpc.RegisterMeshServer(server, &meshServer{config: s.config, asking: make(chan struct{}, 1)})
	if s.config.Federation != nil {
		adminrpc.RegisterFederationServer(server, federationServer{Federation: s.config.Federation, config: s.config})
	}
	if s.config.Trust != nil {
		adminrpc.RegisterTrustServer(server, &trustServer{ScheduledTrust: s.config.Trust, config: s.config})
	}
	if s.config.Gateways != nil {
		adminrpc.RegisterGatewaysServer(server, s.config.Gateways)
	}
	if addresses, ok := s.config.Gateways.(adminrpc.AddressesServer); ok {
		adminrpc.RegisterAddressesServer(server, addresses)
	}
	if s.config.Drain != nil {
		adminrpc.RegisterDrainServer(server, &drainServer{drain: s.config.Drain, mesh: &meshServer{config: s.config}})
	}
	if s.config.Inspection != nil {
		adminrpc.RegisterInspectionServer(server, s.config.Inspection)
	}
	if s.config.Roots != nil {
		adminrpc.RegisterRootCertificationServer(server, s.config.Roots)
	}
	if s.config.Transfer != nil {
		adminrpc.RegisterTransferServer(server, s.config.Transfer)
	}
	if s.config.Restores != nil {
		adminrpc.RegisterRestoresServer(server, s.config.Restores)
	}
	if s.config.Machines != nil {
		adminrpc.RegisterMachinesServer(server, s.config.Machines)
	}
	if s.config.Secrets != nil {
		adminrpc.RegisterSecretsServer(server, &secretServer{config: s.config})
	}
	if l := loglevel.From(s.config.Logger); l != nil {
		adminrpc.RegisterProgramServer(server, &programServer{levels: l})
	}
	if s.config.Telemetry.Observers != nil {
		adminrpc.RegisterObserversServer(server, &observerServer{observers: s.config.Telemetry.Observers})
	}
	adminrpc.RegisterProfilerServer(server, &profileServer{mesh: &meshServer{config: s.config}})
	adminrpc.RegisterAdminCredentialsServer(server, &credentialServer{config: s.config})
	adminrpc.RegisterBackupsServer(server, &backupServer{config: s.config})
	healthpb.RegisterHealthServer(server, health.NewServer())
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
	}
	go server.GracefulStop()
	for _, stop := range []func(){server.Stop, func() {}} {
		select {
		case err := <-served:
			if err != nil && !errors.Is(err, grpc.ErrServerStopped) {
				return err
			}
			return nil
		case <-time.After(time.Second):
			go stop()
		}
	}
	return nil // a call that hangs in a broken registry is left behind
}

// federationServer is a Federation as gRPC wants it.
type federationServer struct {
	adminrpc.UnsafeFederationServer
	Federation
	config Config
}
