package admin

import (
	"context"
	"log/slog"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
	"isthmus.dev/isthmus/controlplane/admin/inspection"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/telemetry/tap"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Federation founds, joins and shows a federation, and answers for this control plane.
type Federation interface {
	// Look requests detailed metrics from the other clusters, and returns the interval between the reports of each.
	Look(context.Context) map[mesh.ClusterName]time.Duration
	Status(context.Context, *adminpb.StatusRequest) (*adminpb.StatusResponse, error)
	Init(context.Context, *adminpb.InitRequest) (*adminpb.InitResponse, error)
	CreateToken(context.Context, *adminpb.CreateTokenRequest) (*adminpb.CreateTokenResponse, error)
	ListTokens(context.Context, *adminpb.ListTokensRequest) (*adminpb.ListTokensResponse, error)
	RevokeToken(context.Context, *adminpb.RevokeTokenRequest) (*adminpb.RevokeTokenResponse, error)
	Join(context.Context, *adminpb.JoinRequest) (*adminpb.JoinResponse, error)
	Leave(context.Context, *adminpb.LeaveRequest) (*adminpb.LeaveResponse, error)
	ListClusters(context.Context, *adminpb.ListClustersRequest) (*adminpb.ListClustersResponse, error)
	// Members is ListClusters without this cluster's health summary, which can take an analysis of every object.
	Members() *adminpb.ListClustersResponse
	EvictCluster(context.Context, *adminpb.EvictClusterRequest) (*adminpb.EvictClusterResponse, error)
	BlockCluster(context.Context, *adminpb.BlockClusterRequest) (*adminpb.BlockClusterResponse, error)
	GrantNamespaces(context.Context, *adminpb.GrantNamespacesRequest) (*adminpb.GrantNamespacesResponse, error)
}

// State is the mesh state as last published.
type State interface {
	Snapshot() *world.Snapshot
	Folded() world.Folded
}

// Proxies are the proxies of all replicas.
type Proxies interface {
	// Proxies reports what each has accepted.
	Proxies() []*adminpb.Proxy
	// Plan is what they are served.
	Plan() build.Plan
	// Lacks reports whether a sidecar that loads hosts on demand has not loaded one.
	Lacks(mesh.ProxyID, mesh.Host) bool
	// MintToken makes the one-use token of a proxy, an encoded isthmus.workload.v1.Token.
	MintToken(proxy mesh.ProxyID, account string) ([]byte, error)
}

// Peers is this cluster's part in the federation.
type Peers interface {
	// Reckon returns the findings that exporting one more service would cause.
	Reckon(mesh.ServiceName) []mesh.Finding
	// AskRules queries the other members for what they made of this cluster's routes, until the context ends.
	AskRules(context.Context) map[mesh.ClusterName]streams.Answer
	// Audit is the federation's audit log, and OwnAudit that of what this cluster did by itself.
	Audit() *audit.Log
	OwnAudit() *audit.Log
	// Record appends an entry to the log that this cluster writes.
	Record(context.Context, audit.Entry) error
}

// Telemetry holds the stores that the API queries.
type Telemetry struct {
	Traffic Traffic
	// Failures are the causes of failures that other clusters report.
	Failures *stat.DiagnosisReports
	Traces   Traces
	Queries  Queries
	// Tap is nil unless tap is allowed.
	Tap tap.Source
	// Past is what was known in the past hour.
	Past   *history.History
	Events *event.Ring
	// Changes asks every other member for the changes of its routes and policies.
	Changes func(context.Context, *adminrpc.ChangesRequest) []*adminrpc.ClusterChanges
	// Observers are the programs elsewhere that may read telemetry.
	Observers *observability.Observers
}

// Config of a Server. Any part but Registry and State may be nil: its RPCs are then unimplemented or empty.
type Config struct {
	// Socket is the path to listen on, 107 bytes at most, in a directory of the owner's.
	Socket string
	// WorkloadSocket is where proxies find the control plane.
	WorkloadSocket string
	// Listening, if set, is called once Run accepts connections.
	Listening func()
	Logger    *slog.Logger

	// Registry is where objects are written.
	Registry platform.Registry
	// Access authorizes privileged RPCs on listeners other than a Unix socket.
	Access platform.Access
	// Remote holds the admin credentials, and Backup copies the stored state. Both are nil on Kubernetes.
	Remote *Remote
	Backup func(context.Context) (*backup.Archive, error)

	State   State
	Proxies Proxies
	// Inspect queries a proxy's agent.
	Inspect   Inspect
	Peers     Peers
	Telemetry Telemetry
	// Checks follow the server's own, which cover the registry, the state, the peers and the proxies.
	Checks func(context.Context) []health.Check

	// These implement a gRPC service each.
	Federation Federation
	Trust      *ScheduledTrust
	Secrets    *Secrets
	Gateways   adminrpc.GatewaysServer
	Drain      *clusterdrain.Controller
	Inspection *inspection.Server
	Roots      adminrpc.RootCertificationServer
	Transfer   adminrpc.TransferServer
	Restores   adminrpc.RestoresServer
	Machines   adminrpc.MachinesServer
}
