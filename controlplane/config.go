package controlplane

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes"
	"isthmus.dev/isthmus/controlplane/platform/standalone"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/controlplane/telemetry/otlp"
	"isthmus.dev/isthmus/controlplane/telemetry/promapi"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/federation/authority/rootschedule"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/trust/rootkey"
)

// Config of a control plane.
type Config struct {
	// Dir keeps everything that must survive: registry, keys, documents, catalogues. 0700.
	Dir string
	// Run is a folder for sockets; its path is short, for a socket's address has 107 bytes at most. 0700.
	Run string
	// Listen is a host:port on which proxies are served too, beside the socket below Run; empty: nowhere else.
	Listen string
	// FederationListen, if valid, is where east-west gateways forward other clusters, instead of a socket below Run.
	FederationListen netip.AddrPort
	// ReplicaListen, if valid, makes this one of several replicas that share Etcd. The others reach it there while it leads.
	ReplicaListen netip.AddrPort
	// HubPorts are where this cluster's east-west gateways carry members that can only dial out. The zero value carries none.
	HubPorts tunnels.Ports
	// GatewayUser may run an east-west gateway on this machine without a token; empty: only this process's user.
	GatewayUser string
	// Ready, if set, is called once the admin API and the server for proxies accept connections.
	Ready func()
	// Loaded, if set, is called once the state is complete.
	Loaded func()
	// ObserveListen is a host:port at which programs elsewhere read telemetry, with certificates of their own; empty: nowhere.
	ObserveListen string
	// AdminListen is a host:port for the admin API and the metrics API, for clients with an admin credential; empty: none.
	AdminListen string
	// Etcd is an outside registry; without endpoints it is embedded in this process, below Dir.
	Etcd etcd.ExternalConfig
	// Kubernetes is set for a control plane that runs in a cluster of it: then that is the registry, and has what must not be lost.
	Kubernetes *Kubernetes
	// AgentReturn is how long instances known from before a start count as they were, until their agents come back; 0
	// means 15 s. Longer sends calls to what died meanwhile for longer, shorter takes down what is only slow to return.
	AgentReturn time.Duration
	// Drain keeps the cluster drained while this control plane leads.
	Drain bool
	// RootRotationInterval is the age at which the authority cluster replaces the root CA; 0 means never.
	RootRotationInterval time.Duration
	// RootCertificateLifetime is requested from Vault PKI or cert-manager for a root CA's certificate; 0 means a year.
	RootCertificateLifetime time.Duration
	// SPIREDir, if set, is shared with a SPIRE server that belongs to this replica. The cluster then founds or joins with SPIRE.
	SPIREDir string
	// AllowTap lets people see single calls as they happen, also in other clusters as far as they may.
	AllowTap bool
	// DashboardURL is where users reach this cluster's shared dashboard. Other members' dashboards link to it.
	DashboardURL string
	// Prometheus is asked about calls that were too long ago to be remembered here.
	Prometheus promapi.OlderConfig
	// RecordFederation keeps the history of calls in all clusters also if there are more than 50 others: they tell all the time, each up
	// to once a minute.
	RecordFederation bool
	// SparseAbove, if not 0, makes a federation of more members work like a large one, with idle members. Tests set it.
	SparseAbove int
	// OTLP is where traces and logs are sent on to; without an endpoint nowhere.
	OTLP otlp.Config
	// RootKey configures Vault and the signer command. The zero value keeps root CA keys in the control plane.
	RootKey rootkey.Options
	// Now is the clock by which the stored federation state is judged; nil: time.Now. Tests set it to open old data.
	Now func() time.Time
	// Counts, if not nil, is given the counts of calls before anything runs: tests add to them, and look.
	Counts func(*telemetry.Store)
	Log    *slog.Logger
}

// Kubernetes is the cluster that a control plane runs in, and serves.
type Kubernetes struct {
	// Pod and Address are those that the control plane runs in.
	Pod     string
	Address netip.Addr
	// Service leads pods to the replica that speaks for the cluster, Webhook the API server to any.
	Service, Webhook string
	// Sidecar is what pods get.
	Sidecar inject.Config
	// WebhookListen is a host:port at which the API server asks what becomes of new pods.
	WebhookListen string
	// WaiveAdminPermission allows privileged admin requests from users who may only forward a port.
	WaiveAdminPermission bool
	// NoTeams closes the admin API to users who have only namespace permissions.
	NoTeams bool
	// Federation is founded or joined by the leader, unless the cluster is already a member of one.
	Federation Declaration
	// WebhookOnly keeps the replica out of the leader election. It serves the webhooks and opens no admin port, so it may use a node's network.
	WebhookOnly bool
	// ClusterDomain is the DNS domain of the cluster's Services.
	ClusterDomain mesh.ClusterDomain
	// DualStack makes the mesh carry IPv6 too where Address is IPv4.
	DualStack bool
	// EdgePorts is the range, FIRST-LAST, at which the edge proxy listens for imports; empty means 20000-29999.
	EdgePorts string
	// GatewayReplicas is the initial size of the Deployment that each Gateway API Gateway gets; 0 provisions none.
	GatewayReplicas int
	// CertManagerIssuer, KIND[.GROUP]/NAME, certifies the root CAs; empty means none.
	CertManagerIssuer string
}

// Declaration specifies a federation to found (Name, Cluster) or to join (JoinTokenSecret), and this cluster's Region.
type Declaration = kubernetes.Declaration

// longestSocket is the longest name of a socket below Config.Run.
const longestSocket = "/" + standalone.FederationSocket

// Validate names the field that is wrong.
func (c Config) Validate() error {
	switch {
	case c.Dir == "":
		return errors.New("--dir is required: the control plane's data directory")
	case c.Run == "":
		return errors.New("--run is required: a directory with a short path, for sockets")
	case len(c.Run)+len(longestSocket) > 107:
		return hint.Wrap(fmt.Errorf("--run %s is %d bytes long, so socket paths in it would exceed the limit of 107 bytes", c.Run, len(c.Run)),
			"choose a directory with a shorter path, for example under /run")
	case c.AgentReturn < 0:
		return fmt.Errorf("--agent-return %s is negative", c.AgentReturn)
	case c.FederationListen.IsValid() && (!c.FederationListen.Addr().Is4() || c.FederationListen.Addr().IsUnspecified() || c.FederationListen.Port() == 0):
		return hint.Wrap(fmt.Errorf("--federation-listen %s is not an address that a gateway can connect to", c.FederationListen), "use this machine's IPv4 address and a port, such as 192.0.2.10:15013")
	case c.Kubernetes != nil && (c.FederationListen.IsValid() || c.GatewayUser != ""):
		return errors.New("--federation-listen and --gateway-user cannot be used with --kubernetes")
	case c.Log == nil:
		return errors.New("no logger")
	}
	if c.Listen != "" {
		if err := transport.CheckListen(c.Listen); err != nil {
			return fmt.Errorf("--listen: %w", err)
		}
	}
	if c.ObserveListen != "" {
		if err := transport.CheckListen(c.ObserveListen); err != nil {
			return fmt.Errorf("--observe-listen: %w", err)
		}
	}
	if c.AdminListen != "" {
		if c.Kubernetes != nil {
			return hint.Wrap(errors.New("--admin-listen cannot be used with --kubernetes"), "clients reach a control plane on Kubernetes through the API server, with --context")
		}
		if err := transport.CheckListen(c.AdminListen); err != nil {
			return fmt.Errorf("--admin-listen: %w", err)
		}
	}
	if err := c.validateRootIssuer(); err != nil {
		return err
	}
	if err := c.RootKey.Validate(); err != nil {
		return err
	}
	if err := rootschedule.Validate(c.RootRotationInterval); err != nil {
		return err
	}
	if _, err := history.ParseDashboardURL(c.DashboardURL); err != nil && c.DashboardURL != "" {
		return fmt.Errorf("--dashboard-url %w", err)
	}
	if err := c.validateReplica(); err != nil {
		return err
	}
	if len(c.Etcd.Endpoints) > 0 {
		return c.Etcd.Validate()
	}
	return nil
}

// validateReplica names what --replica-listen lacks.
func (c Config) validateReplica() error {
	switch at := c.ReplicaListen; {
	case !at.IsValid():
		return nil
	case c.Kubernetes != nil:
		return hint.Wrap(errors.New("--replica-listen cannot be used with --kubernetes"), "remove it; replicas on Kubernetes use their pod's address")
	case at.Addr().IsUnspecified() || at.Addr().IsMulticast() || at.Port() == 0:
		return hint.Wrap(fmt.Errorf("--replica-listen %s is not an address that another replica can connect to", at), "use this machine's IP address and a port, such as 192.0.2.10:15011")
	case len(c.Etcd.Endpoints) == 0:
		return hint.Wrap(errors.New("--replica-listen needs an external etcd, which the replicas share"),
			"set --etcd-endpoints, --etcd-cert, --etcd-key and --etcd-ca; to move the embedded etcd's data there, use isthmus cluster backup and isthmus cluster restore")
	case c.Listen == "":
		return hint.Wrap(errors.New("--replica-listen needs --listen, so that proxies on other machines can use this replica"), "add --listen :15012")
	case !c.FederationListen.IsValid():
		return hint.Wrap(errors.New("--replica-listen needs --federation-listen, so that every east-west gateway can reach the leader"), "add --federation-listen IP:15013 with this machine's IPv4 address")
	case at == c.FederationListen:
		return hint.Wrap(fmt.Errorf("--replica-listen and --federation-listen are both %s", at), "use different ports, such as 15011 and 15013")
	}
	return nil
}

// socket is the path of a socket of this control plane.
func (c Config) socket(name string) string { return filepath.Join(c.Run, name) }

// makeFolder makes a folder where it is missing, and refuses one that others may write to: they could put their own
// sockets and keys in the place of this process's.
func makeFolder(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create the directory %s: %w", dir, err)
	}
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("check directory %s: %w", dir, err)
	}
	if mode := info.Mode().Perm(); mode&0o022 != 0 {
		err := hint.Code(fmt.Errorf("directory %s has mode %04o, so other users can write to it", dir, mode), "folder_open")
		return hint.Wrapf(err, "inspect its contents and run chmod 0700 %s, or choose a private directory", dir)
	}
	return nil
}
