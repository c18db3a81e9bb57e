// Package admin is the API behind the CLI: gRPC on a Unix socket that only its
// owner can open, apart from the socket of the workloads.
//
// It holds no state. It writes to the [Registry], from where a change comes back to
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

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
)

// maxRequest bounds one request, in bytes: the files of an apply, and their names.
const maxRequest = config.MaxInputBytes + 16<<20

// Federation founds, joins and shows a federation, and answers for this control plane.
type Federation interface {
	Status(context.Context, *adminpb.StatusRequest) (*adminpb.StatusResponse, error)
	Init(context.Context, *adminpb.InitRequest) (*adminpb.InitResponse, error)
	CreateToken(context.Context, *adminpb.CreateTokenRequest) (*adminpb.CreateTokenResponse, error)
	ListTokens(context.Context, *adminpb.ListTokensRequest) (*adminpb.ListTokensResponse, error)
	RevokeToken(context.Context, *adminpb.RevokeTokenRequest) (*adminpb.RevokeTokenResponse, error)
	Join(context.Context, *adminpb.JoinRequest) (*adminpb.JoinResponse, error)
	Leave(context.Context, *adminpb.LeaveRequest) (*adminpb.LeaveResponse, error)
	ListClusters(context.Context, *adminpb.ListClustersRequest) (*adminpb.ListClustersResponse, error)
	EvictCluster(context.Context, *adminpb.EvictClusterRequest) (*adminpb.EvictClusterResponse, error)
	BlockCluster(context.Context, *adminpb.BlockClusterRequest) (*adminpb.BlockClusterResponse, error)
	GrantNamespaces(context.Context, *adminpb.GrantNamespacesRequest) (*adminpb.GrantNamespacesResponse, error)
}

// Trust shows the federation's roots, and replaces them.
type Trust interface {
	TrustStatus(context.Context, *adminpb.TrustStatusRequest) (*adminpb.TrustStatusResponse, error)
	VerifyTrust(context.Context, *adminpb.VerifyTrustRequest) (*adminpb.VerifyTrustResponse, error)
	RotateRoot(context.Context, *adminpb.RotateRootRequest) (*adminpb.RotateRootResponse, error)
	ResumeRotation(context.Context, *adminpb.ResumeRotationRequest) (*adminpb.ResumeRotationResponse, error)
	AbortRotation(context.Context, *adminpb.AbortRotationRequest) (*adminpb.AbortRotationResponse, error)
	BackupAuthority(context.Context, *adminpb.BackupAuthorityRequest) (*adminpb.BackupAuthorityResponse, error)
	RenewRecovery(context.Context, *adminpb.RenewRecoveryRequest) (*adminpb.RenewRecoveryResponse, error)
	RestoreAuthority(context.Context, *adminpb.RestoreAuthorityRequest) (*adminpb.RestoreAuthorityResponse, error)
	TrustBundle(context.Context, *adminpb.TrustBundleRequest) (*adminpb.TrustBundleResponse, error)
	MakeLink(context.Context, *adminpb.MakeLinkRequest) (*adminpb.Link, error)
	ListLinks(context.Context, *adminpb.ListLinksRequest) (*adminpb.ListLinksResponse, error)
	AcceptLink(context.Context, *adminpb.AcceptLinkRequest) (*adminpb.Link, error)
	RemoveLink(context.Context, *adminpb.RemoveLinkRequest) (*adminpb.Link, error)
	ServeBundle(context.Context, *adminpb.ServeBundleRequest) (*adminpb.Link, error)
}

// Workloads issues what proxies need to get their identity.
type Workloads interface {
	// MintToken makes the one-use token of a proxy, an encoded isthmus.workload.v1.Token.
	MintToken(proxy mesh.ProxyID, account string) ([]byte, error)
}

// Config of a Server. Federation, Trust, Workloads, Secrets, Proxies, Inspect, Checks, Reckon, AskRules, Traffic, Look, Traces, Queries, Tap, Past, Events, Observers, Audit, and Folded with Plan may be nil: what
// they would answer is then unimplemented or empty.
type Config struct {
	// Socket is the path to listen on, 107 bytes at most, in a folder of the owner's.
	Socket string
	Logger *slog.Logger // nil: nothing is logged
	// Registry is where objects are written.
	Registry Registry
	// Snapshot is the state as last published.
	Snapshot   func() *world.Snapshot
	Federation Federation
	Trust      Trust
	Workloads  Workloads
	Secrets    Secrets
	// Gateways changes this cluster's gateway addresses. It may be nil.
	Gateways adminrpc.GatewaysServer
	// Drain moves traffic away from this cluster. It may be nil.
	Drain *clusterdrain.Controller
	// Inspection describes workloads, gateways and access to services. It may be nil.
	Inspection adminrpc.InspectionServer
	// Roots has a corporate CA certify the root CAs. It may be nil.
	Roots adminrpc.RootCertificationServer
	// Transfer moves the role of the authority. It may be nil.
	Transfer adminrpc.TransferServer
	// Restores confirms a restore. It may be nil.
	Restores adminrpc.RestoresServer
	// Machines enrolls machines. It may be nil.
	Machines adminrpc.MachinesServer
	// Listening, if set, is called once Run accepts connections.
	Listening func()
	// WorkloadSocket is where proxies find the control plane.
	WorkloadSocket string
	// Lacks reports whether a sidecar that loads hosts on demand has not loaded one. It may be nil.
	Lacks func(mesh.ProxyID, mesh.Host) bool
	// Proxies shows what each proxy has taken.
	Proxies func() []*adminpb.Proxy
	// Inspect asks one of them about its Envoy.
	Inspect Inspect
	// Checks are shown after the server's own (registry, state, peers, proxies).
	Checks func(context.Context) []*adminpb.Check
	// Reckon says what exporting one more service would come to, before it is done; nil: it is not asked.
	Reckon func(mesh.ServiceName) []mesh.Finding
	// AskRules asks the other members what they made of the rules of this cluster, until ctx ends.
	AskRules func(ctx context.Context) map[mesh.ClusterName]streams.Answer
	// Folded is the state as last published, and Plan what proxies are served: calls are explained by the two.
	Folded func() world.Folded
	Plan   func() build.Plan
	// Traffic is what has been counted of calls.
	Traffic Traffic
	// Failures are the causes of failures that other clusters report; nil: none.
	Failures *stat.DiagnosisReports
	// Look has the other clusters tell more of it until ctx ends, or they have. It gives the time between two reports of each.
	Look func(ctx context.Context) map[mesh.ClusterName]time.Duration
	// Traces are the requests that proxies have seen span by span.
	Traces Traces
	// Queries answers PromQL; nil: nobody does.
	Queries Queries
	// Tap shows calls as they happen; nil: it is not allowed.
	Tap Tap
	// Past is what was known in the past hour.
	Past *history.History
	// Events is what has happened.
	Events *event.Ring
	// Observers are the programs elsewhere that may read telemetry.
	Observers *Observers
	// Audit is the log of what was done to the trust of the federation, OwnAudit that of what this cluster did by itself.
	Audit, OwnAudit *audit.Log
	// Access authorizes privileged RPCs on listeners other than a Unix socket.
	Access Access
	// Remote holds the admin credentials, and Backup copies the stored state. Both are nil on Kubernetes.
	Remote *Remote
	Backup func(context.Context) (*backup.Archive, error)
	// Record appends an entry to the audit log that this cluster writes; nil: there is none.
	Record func(context.Context, audit.Entry) error
}

// Server serves the admin API. Use New.
type Server struct {
	config Config
}

// state is Folded's, or nothing.
func (c *Config) state() world.Folded {
	if c.Folded == nil {
		return world.Folded{}
	}
	return c.Folded()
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
	options := slices.Concat(rpcerror.ServerOptions(s.config.Logger), rpcerror.CheckRelease("this CLI"), s.config.identifyCallers(),
		s.config.afterWhole(), []grpc.ServerOption{adminrpc.HandingOver(), grpc.MaxRecvMsgSize(maxRequest)})
	server := grpc.NewServer(options...)
	adminrpc.RegisterConfigServer(server, &objects{config: s.config})
	adminrpc.RegisterMeshServer(server, &meshServer{config: s.config, asking: make(chan struct{}, 1)})
	if s.config.Federation != nil {
		adminrpc.RegisterFederationServer(server, federation{Federation: s.config.Federation, config: s.config})
	}
	if s.config.Trust != nil {
		adminrpc.RegisterTrustServer(server, &trustServer{Trust: s.config.Trust, config: s.config})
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
	if s.config.Observers != nil {
		adminrpc.RegisterObserversServer(server, &observerServer{observers: s.config.Observers})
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

// federation is a Federation as gRPC wants it.
type federation struct {
	adminrpc.UnsafeFederationServer
	Federation
	config Config
}
