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
	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/controlplane/app"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/version"
)

// growth is by how much the heap may grow from one collection to the next, in percent of what is in use. A control plane
// holds much and changes little: with 1,000 clusters it takes 440 MiB, and 475 with 75, for hardly more of a processor.
const growth = 50

func main() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(growth)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := command().ExecuteContext(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "isthmus-controlplane: error:", err)
		if fix := hint.Of(err); fix != "" {
			fmt.Fprintln(os.Stderr, "isthmus-controlplane: hint:", fix)
		}
		os.Exit(1)
	}
}

func command() *cobra.Command {
	var config app.Config
	kubernetes, inside := false, app.Kubernetes{
		Service: "isthmus-controlplane", Webhook: "isthmus-webhook", WebhookListen: ":15017", Sidecar: inject.Config{ControlPlane: inject.ControlPlane},
	}
	level := slog.LevelInfo
	cmd := &cobra.Command{
		Use:   "isthmus-controlplane --dir DIR --run DIR",
		Short: "The control plane of one cluster",
		Long: `The control plane of one cluster: keeps the registry, issues identities, configures this
cluster's proxies and exchanges catalogues with the other clusters.

A new control plane is alone. Found a federation with 'isthmus cluster init', or join one with
'isthmus cluster join', over the admin socket below --run.

Unless GOMEMLIMIT is set, the Go runtime's soft memory limit is 90% of the cgroup's memory limit.`,
		Args: cobra.NoArgs, Version: version.String(),
		SilenceUsage: true, SilenceErrors: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if kubernetes {
				config.Kubernetes, config.Listen = &inside, cmp.Or(config.Listen, ":15012")
			}
			config.OTLP = config.OTLP.FromEnvironment(os.Getenv)
			config.Log = levels.New(os.Stderr, level).Logger("controlplane")
			limitMemory(cmd.Context(), memlimit.FromCgroup, config.Log)
			return app.Run(cmd.Context(), config)
		},
	}
	f := cmd.Flags()
	f.StringVar(&config.Dir, "dir", "", "folder for registry, keys, documents and catalogues (required)")
	f.StringVar(&config.Run, "run", "", "folder for sockets, with a short path (required)")
	f.StringVar(&config.Listen, "listen", "", "HOST:PORT to serve this cluster's proxies on as well, with the same TLS; default: only on the socket below --run")
	f.StringVar(&config.ObserveListen, "observe-listen", "", "HOST:PORT at which programs elsewhere read telemetry, with a certificate from 'isthmus observe credential'; default: nowhere")
	f.BoolVar(&kubernetes, "kubernetes", false, "serve the cluster of Kubernetes that this runs in, as the chart starts it: services and configuration are its objects, keys and documents Secrets")
	f.BoolVar(&inside.RequireAdminPermission, "require-admin-permission", false, "with --kubernetes, allow commands that change membership, trust or credentials only to users who have Role isthmus-admin")
	f.StringVar(&inside.Pod, "pod", "", "name of this pod, for --kubernetes")
	f.TextVar(&inside.Address, "pod-ip", netip.Addr{}, "address of this pod, where gateways of --kubernetes find it")
	f.StringVar(&inside.Sidecar.Image, "proxy-image", "", "image of the proxy that pods of --kubernetes get")
	f.StringVar(&inside.Sidecar.PullPolicy, "proxy-pull-policy", "", "when it is fetched: Always, IfNotPresent or Never; default: as Kubernetes does it")
	f.StringSliceVar(&config.Etcd.Endpoints, "etcd-endpoints", nil, "https://host:port of an outside etcd; default: an embedded one below --dir")
	f.StringVar(&config.Etcd.Cert, "etcd-cert", "", "client certificate for --etcd-endpoints, PEM")
	f.StringVar(&config.Etcd.Key, "etcd-key", "", "its private key, PEM; isthmus check warns if other users can access it")
	f.StringVar(&config.Etcd.CA, "etcd-ca", "", "authority of the etcd servers, PEM")
	f.StringVar(&config.OTLP.Endpoint, "otlp-endpoint", "", "collector that traces and logs are sent on to: grpc://HOST:4317, http://HOST:4318 or https://HOST:4318; default: none.\nHeaders are those of OTEL_EXPORTER_OTLP_HEADERS; OTEL_EXPORTER_OTLP_INSECURE=true sends by gRPC without TLS")
	f.StringVar(&config.OTLP.CA, "otlp-ca", "", "authority of the collector, PEM; default: OTEL_EXPORTER_OTLP_CERTIFICATE, else the system's")
	f.BoolVar(&config.AllowTap, "allow-tap", false, "let 'isthmus tap' show single calls as they happen, here and, of their own calls, in the other clusters")
	f.DurationVar(&config.AgentReturn, "agent-return", 15*time.Second, "how long instances known from before a start count as they were, until their agents are back")
	f.StringVar(&config.Prometheus.URL, "prometheus-url", "", "address of a Prometheus that reads this control plane: it is asked about what was more than an hour ago")
	f.StringVar(&config.Prometheus.HTTP, "prometheus-http-config", "", "how it is reached, in the form of Prometheus' http_config: basic_auth, authorization, tls_config")
	f.BoolVar(&config.RecordFederation, "record-federation", false, "have more than 50 other clusters tell all the time of calls there, for an hour's history; fewer always do, and more while somebody looks")
	f.TextVar(&level, "log-level", slog.LevelInfo, "log level: "+strings.Join([]string{"debug", "info", "warn", "error"}, ", ")+"; isthmus log changes it later")
	return cmd
}
