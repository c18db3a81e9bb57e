// Command isthmus-controlplane is the control plane of one cluster.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/federation/streams/peering"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/internal/textfile"
	"isthmus.dev/isthmus/internal/version"
)

// growth is by how much the heap may grow from one collection to the next, in percent of what is in use. A control plane
// holds much and changes little, so a value below the default of 100 saves memory for little CPU.
const growth = 50

func main() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(growth)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := textfile.CheckUnitSettings()
	if err == nil {
		err = command().ExecuteContext(ctx)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "isthmus-controlplane: error:", err)
		if fix := hint.Of(err); fix != "" {
			fmt.Fprintln(os.Stderr, "isthmus-controlplane: hint:", fix)
		}
		os.Exit(1)
	}
}

func command() *cobra.Command {
	var config controlplane.Config
	kubernetes, requireAdmin, inside := false, true, controlplane.Kubernetes{
		Service: "isthmus-controlplane", Webhook: "isthmus-webhook", WebhookListen: ":15017", Sidecar: inject.Config{ControlPlane: inject.ControlPlane},
	}
	level := slog.LevelInfo
	cmd := &cobra.Command{
		Use:   "isthmus-controlplane --dir DIR --run DIR",
		Short: "Run the control plane of one cluster",
		Long: `Runs the control plane of one cluster. It stores the service registry, issues workload certificates,
configures the cluster's proxies and exchanges exported services with other clusters.

A new control plane belongs to no federation. Create one with 'isthmus cluster init', or join one
with 'isthmus cluster join'. Both commands use the admin socket in the --run directory.

Unless GOMEMLIMIT is set, the Go runtime's soft memory limit is 90% of the cgroup's memory limit.`,
		Example: "  isthmus-controlplane --dir /var/lib/isthmus --run /run/isthmus",
		Args:    cobra.NoArgs, Version: version.String(),
		SilenceUsage: true, SilenceErrors: true, CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		PreRunE: func(*cobra.Command, []string) error { return readEnvironment(&config) },
		RunE: func(cmd *cobra.Command, _ []string) error {
			if kubernetes {
				inside.WaiveAdminPermission = !requireAdmin
				config.Kubernetes, config.Listen = &inside, cmp.Or(config.Listen, ":15012")
			}
			config.Log = loglevel.New(os.Stderr, level).Logger("controlplane")
			return run(cmd.Context(), config)
		},
	}
	cmd.AddCommand(provisionerCommand())
	f := cmd.Flags()
	f.StringVar(&config.Dir, "dir", "", "directory for the registry, keys and federation state (required)")
	f.StringVar(&config.Run, "run", "", "directory for Unix sockets; keep the path short (required)")
	f.StringVar(&config.Listen, "listen", "", "also serve this cluster's proxies on HOST:PORT, with the same TLS settings as on the socket in --run (default: only that socket)")
	f.TextVar(&config.FederationListen, "federation-listen", netip.AddrPort{}, "`IP:PORT` of this machine to which east-west gateways forward other clusters; needed for a gateway on another machine (default: a socket in --run)")
	f.TextVar(&config.ReplicaListen, "replica-listen", netip.AddrPort{}, "run as one of several replicas, which reach this one at `IP:PORT`; stores keys and federation state in etcd, and needs --etcd-endpoints, --listen and --federation-listen (default: a single control plane)")
	f.TextVar(&config.HubPorts, "hub-ports", config.HubPorts, "carry connections to members that can only dial out, each at one of the gateway's ports `FIRST-LAST`; set it on every replica (default: carry none)")
	f.StringVar(&config.GatewayUser, "gateway-user", "", "another user that may run an east-west gateway on this machine without a token; --run must be accessible to it")
	f.StringVar(&config.ObserveListen, "observe-listen", "", "serve telemetry on HOST:PORT to clients with a certificate from 'isthmus observe credential' (default: off)")
	f.StringVar(&config.AdminListen, "admin-listen", "", "serve the admin API on HOST:PORT to clients with a file from 'isthmus admin credential create' (default: off)")
	f.BoolVar(&kubernetes, "kubernetes", false, "run in Kubernetes, as the Helm chart does: read configuration from the API server, store keys and federation state in Secrets")
	f.BoolVar(&requireAdmin, "require-admin-permission", true, "with --kubernetes, require Role isthmus-admin for commands that change membership, trust or credentials")
	f.BoolVar(&inside.NoTeams, "no-teams", false, "with --kubernetes, do not serve the CLI of users who have only namespace permissions")
	f.StringVar(&inside.Federation.Name, "federation", "", "with --kubernetes and --cluster, create a federation with this DNS name unless the cluster is already in one")
	f.StringVar(&inside.Federation.Cluster, "cluster", "", "with --kubernetes, the name of this cluster in --federation")
	f.StringVar(&inside.Federation.Region, "region", "", "with --kubernetes, the region with which this cluster creates or joins a federation (default: from its nodes' label)")
	f.StringVar(&inside.Federation.JoinTokenSecret, "join-token-secret", "", "with --kubernetes, join a federation instead of creating one, with the key 'token' of this Secret in isthmus-system")
	f.StringVar(&inside.Federation.Via, "via", "", "with --kubernetes, comma-separated hubs through which other clusters reach this one, instead of the gateway's Service")
	f.StringVar(&inside.WebhookListen, "webhook-listen", inside.WebhookListen, "with --kubernetes, serve the admission webhooks on HOST:PORT")
	f.BoolVar(&inside.WebhookOnly, "webhook-only", false, "with --kubernetes, serve only the admission webhooks, and never become the leader")
	f.TextVar(&inside.ClusterDomain, "cluster-domain", inside.ClusterDomain, "with --kubernetes, the DNS `domain` of the cluster's Services (default cluster.local)")
	f.BoolVar(&inside.DualStack, "dual-stack", false, "with --kubernetes, also carry IPv6 in a cluster whose primary IP family is IPv4")
	f.StringVar(&inside.EdgePorts, "edge-ports", "", "with --kubernetes, the ports FIRST-LAST at which the edge proxy listens for imports (default 20000-29999)")
	f.IntVar(&inside.GatewayReplicas, "gateway-replicas", 0, "with --kubernetes, provision Gateways in this process, with this many pods each; needs the RBAC permissions of the provisioner command, so prefer that (default: provision nothing)")
	f.StringVar(&inside.CertManagerIssuer, "cert-manager-issuer", "", "with --kubernetes, the cert-manager issuer that certifies the root CA, as `KIND[.GROUP]/NAME` (default: none)")
	f.StringVar(&inside.Pod, "pod", "", "with --kubernetes, the name of this pod")
	f.TextVar(&inside.Address, "pod-ip", netip.Addr{}, "with --kubernetes, the IP address at which gateways reach this pod")
	f.StringVar(&inside.Sidecar.Image, "proxy-image", "", "with --kubernetes, the image of injected sidecars")
	f.Func("proxy-drain", "`duration` for which injected sidecars wait for requests in flight at shutdown (default 30s)", func(text string) error {
		inside.Sidecar.Drain = text
		_, err := inject.ParseDrain(text)
		return err
	})
	f.Func("injection", "mesh-wide settings of injected sidecars as `JSON`, which the Helm chart derives from its values", inside.Sidecar.ReadSettings)
	f.StringVar(&inside.Sidecar.PullPolicy, "proxy-pull-policy", "", "imagePullPolicy of injected sidecars: Always, IfNotPresent or Never (default: the Kubernetes default)")
	addEtcdFlags(cmd, &config)
	addOTLPFlags(cmd, &config)
	f.BoolVar(&config.Drain, "drain", false, "keep this cluster drained, as 'isthmus cluster drain' does; set it on every replica")
	addCAFlags(cmd, &config)
	f.BoolVar(&config.AllowTap, "allow-tap", false, "allow 'isthmus tap' to stream individual requests; other clusters see only their own requests")
	f.DurationVar(&config.AgentReturn, "agent-return", 15*time.Second, "after the control plane restarts, how long it uses each workload's last known health while the proxies reconnect")
	f.StringVar(&config.Prometheus.URL, "prometheus-url", "", "URL of a Prometheus that scrapes this control plane; used for queries older than one hour")
	f.StringVar(&config.Prometheus.HTTP, "prometheus-http-config", "", "file in Prometheus http_config format (basic_auth, authorization, tls_config) for --prometheus-url")
	f.StringVar(&config.DashboardURL, "dashboard-url", "", "URL of this cluster's shared dashboard, to which other members' dashboards link")
	f.BoolVar(&config.RecordFederation, "record-federation", false, "always collect other clusters' metrics, to keep an hour of history (default: above 16 clusters, collect some or all of them only on demand)")
	f.TextVar(&level, "log-level", slog.LevelInfo, "log level: "+strings.Join([]string{"debug", "info", "warn", "error"}, ", ")+"; change it at run time with 'isthmus log'")
	return cmd
}

func run(ctx context.Context, config controlplane.Config) error {
	limitMemory(ctx, memlimit.FromCgroup, config.Log)
	if config.Kubernetes == nil || !config.Kubernetes.WebhookOnly { // such a replica loads no state
		config.Loaded = collectLess(debug.SetGCPercent)
	}
	config.Ready = func() { notifySystemd(config.Log) }
	return controlplane.Run(ctx, config)
}

func addOTLPFlags(cmd *cobra.Command, config *controlplane.Config) {
	f := cmd.Flags()
	f.StringVar(&config.OTLP.Endpoint, "otlp-endpoint", "", "OTLP collector for traces and logs: grpc://HOST:4317, http://HOST:4318 or https://HOST:4318 (default: none).\nOTEL_EXPORTER_OTLP_HEADERS sets headers; OTEL_EXPORTER_OTLP_INSECURE=true disables TLS for gRPC")
	f.StringVar(&config.OTLP.CA, "otlp-ca", "", "CA certificate of the collector, PEM (default: OTEL_EXPORTER_OTLP_CERTIFICATE, else the system roots)")
}

func notifySystemd(log *slog.Logger) {
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		log.Warn("cannot report readiness to systemd", "err", err)
	}
}

func readEnvironment(config *controlplane.Config) (err error) {
	config.OTLP = config.OTLP.FromEnvironment(os.Getenv)
	config.SparseAbove, err = peering.ParseSparse(os.Getenv(peering.SparseEnv))
	return err
}

func addEtcdFlags(cmd *cobra.Command, config *controlplane.Config) {
	f := cmd.Flags()
	f.StringSliceVar(&config.Etcd.Endpoints, "etcd-endpoints", nil, "https://HOST:PORT of an external etcd (default: an embedded etcd in --dir)")
	f.StringVar(&config.Etcd.Cert, "etcd-cert", "", "client certificate for --etcd-endpoints, PEM")
	f.StringVar(&config.Etcd.Key, "etcd-key", "", "private key for --etcd-cert, PEM; 'isthmus check' warns if other users can access it")
	f.StringVar(&config.Etcd.CA, "etcd-ca", "", "CA certificate of the etcd servers, PEM")
}
