package main

import (
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/controlplane"
	"isthmus.dev/isthmus/internal/loglevel"
)

func provisionerCommand() *cobra.Command {
	var (
		provisioner controlplane.Provisioner
		level       slog.Level
	)
	cmd := &cobra.Command{
		Use:   "provisioner",
		Short: "Provision Gateway API Gateways on Kubernetes",
		Long: `Creates a Deployment and a Service for each Gateway, and lets the control plane read the Secrets that
its listeners name. The Helm chart runs it under a service account of its own. It opens no port.`,
		Example: "  isthmus-controlplane provisioner --namespaces ingress,certificates",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return provisioner.Run(cmd.Context(), loglevel.New(os.Stderr, level).Logger("controlplane"))
		},
	}
	f := cmd.Flags()
	f.IntVar(&provisioner.Replicas, "replicas", 2, "number of pods with which a Gateway starts")
	f.StringSliceVar(&provisioner.Namespaces, "namespaces", nil, "namespaces of the Gateways and their Secrets (default: all)")
	f.StringVar(&provisioner.Balancer, "load-balancer", "{}",
		"JSON with annotations, minReadySeconds and deregistrationSeconds; the chart sets it")
	f.BoolVar(&provisioner.AdoptIstioClass, "adopt-istio-class", false, "take over the GatewayClass istio once no istiod runs")
	f.TextVar(&level, "log-level", slog.LevelInfo, "log level: debug, info, warn, error")
	return cmd
}
