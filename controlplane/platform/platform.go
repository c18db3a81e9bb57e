// Package platform defines what a control plane needs from the place where it runs.
// The packages kubernetes and standalone implement it.
package platform

import (
	"context"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/crosscert"
	"isthmus.dev/isthmus/trust/store"
)

// CodeNoGatewayAddress is the error code of an east-west gateway whose address is not known yet.
const CodeNoGatewayAddress = "no_gateway_address"

// Platform is where a control plane runs.
type Platform interface {
	// Parts are the platform's parts that need no registry.
	Parts() []Part
	// Connect opens the registry. Every replica calls it.
	Connect(ctx context.Context, state State) (Replica, error)
}

// State is the mesh state that a cluster's registry feeds.
type State interface {
	Snapshot() *world.Snapshot
	Watch(ctx context.Context) <-chan struct{}
	Send(ctx context.Context, updates ...mesh.Update) error
}

// Cluster is the platform as the leader uses it.
type Cluster interface {
	Settings() Settings
	// Load sends the stored state that the platform owns to the mesh state. It is called before any leader's part runs.
	Load(ctx context.Context) error
	// Parts are the platform's parts that need the stored state.
	Parts(ControlPlane) []Part
	// Gateways returns the addresses at which other clusters reach this one. Addresses that the user gave take precedence.
	// While they are unknown, the error has the code CodeNoGatewayAddress.
	Gateways(ctx context.Context, given []string) ([]string, error)
	// ListenFederation opens the listener to which east-west gateways forward other control planes.
	ListenFederation(ctx context.Context) (net.Listener, error)
	// ListenMetrics opens the listener of the Prometheus API.
	ListenMetrics(ctx context.Context) (net.Listener, error)
	// CheckStorage reports whether the stored state is intact and writable. Checks are the platform's other checks.
	CheckStorage(ctx context.Context) health.Check
	Checks(ctx context.Context) []health.Check
	// Limits measures what expires or fills on this platform.
	Limits(ctx context.Context) []limits.Reading
}

// Settings are the stores and defaults that differ between platforms.
type Settings struct {
	// Objects are the cluster's services and configuration.
	Objects Registry
	// Machines is the registry as enrolled machines change it. It must accept at least their WorkloadEntries.
	Machines Registry
	// MachineAddress returns the HOST:PORT at which machines reach the port for proxies. MachineRole says why a role cannot enroll.
	MachineAddress func(context.Context) (string, error)
	MachineRole    func(mesh.ProxyKind) error
	// Allocations stores VIPs and slots. Leap is commit.Config.Leap.
	Allocations commit.Store
	Leap        uint32
	// Keeper stores keys and documents outside the data directory; nil if the directory is durable.
	Keeper store.Keeper
	// RaiseFormat marks the stored state with at least the given data format.
	RaiseFormat func(ctx context.Context, format int) error
	// Revision and Advanced are the fields of federation.Config with the same names.
	Revision uint64
	Advanced func(revision uint64) error
	// InheritedLedger is true if the record of issued certificates starts as a copy of another leader's, which may be incomplete.
	InheritedLedger bool
	// FinalDeletion is true if a deleted workload never returns with the certificate that it had.
	FinalDeletion bool
	// SendHealth receives the readiness that proxies report.
	SendHealth func(ctx context.Context, updates ...mesh.Update) error
	// Announce stores what Replicas.Announcement returns from now on. It fails if another replica leads. Nil without Replicas.
	Announce func(ctx context.Context, announcement []byte) error
	// MetricsAddress is where clients find the listener of ListenMetrics.
	MetricsAddress string
	// ExposeMetrics receives the control plane's own metrics, to serve them where the platform's Prometheus scrapes; nil if there is no such place.
	ExposeMetrics func(prometheus.Gatherer)
	// Collectors are the platform's part of the control plane's own metrics.
	Collectors []prometheus.Collector
	// RootIssuer certifies root CAs through the platform; nil if none is configured.
	RootIssuer crosscert.Issuer
	// ClusterDNS is true if this process can resolve the names of Services.
	ClusterDNS bool
	// AdminAccess authorizes privileged admin requests that arrive over TCP.
	AdminAccess Access
	// Backup copies the registry and the data directory; nil if the platform has its own means.
	Backup func(context.Context) (*backup.Archive, error)
	// NodeRegions returns the regions that the cluster's nodes name, for a new member that is given none. Nil without nodes.
	NodeRegions func(context.Context) ([]string, error)
}

// ControlPlane is what a platform's parts may ask of the rest of the control plane.
type ControlPlane struct {
	// ServeAdmin serves the admin API on one more listener.
	ServeAdmin func(context.Context, net.Listener) error
	// ServeTeams serves it to connections whose remote address is a scope.Peer.
	ServeTeams func(context.Context, net.Listener) error
	// MoveGateways publishes new addresses of the east-west gateways to the federation.
	MoveGateways func(ctx context.Context, addresses []string) error
	// UseHubs replaces them by ports at other members.
	UseHubs func(ctx context.Context, hubs []string) ([]mesh.Gateway, error)
	// Findings analyzes a snapshot. The result is shared and must not be modified.
	Findings func(*world.Snapshot) map[mesh.ObjectName][]mesh.Finding
	// Omitted returns the findings about services that are not exported or imported as they are, by exporting cluster.
	Omitted func() map[mesh.ClusterName][]mesh.Finding
	// GatewayReady reports whether an east-west gateway is connected and ready.
	GatewayReady func() bool
	// Served returns the snapshot that proxies are served, or nil. Acknowledged reports whether an ingress gateway runs its configuration for one.
	Served       func() *world.Snapshot
	Acknowledged func(*world.Snapshot, mesh.WorkloadName) bool
	// Membership founds or joins a federation that the platform's configuration declares.
	Membership Membership
	// Invitations admits the clusters that it declares.
	Invitations Invitations
	// Proxies lists the proxies of all replicas.
	Proxies func() []*adminpb.Proxy
}

// Invitations is the access to join tokens and to the federation's audit log.
type Invitations struct {
	Membership *membership.Membership
	Audit      *audit.Log
	Record     func(context.Context, audit.Entry) error
	// CreateToken also reserves a port at each hub.
	CreateToken func(ctx context.Context, g join.Grant, hubs []string) (string, time.Time, error)
}

// Membership reads and creates this cluster's membership.
type Membership struct {
	// Trust returns nil while the cluster is in no federation.
	Trust func() *mesh.Trust
	// Found and Join are the admin API's Init and Join. Found discards the passphrase.
	Found func(context.Context, *adminpb.InitRequest) error
	Join  func(context.Context, *adminpb.JoinRequest) (*adminpb.JoinResponse, error)
}
