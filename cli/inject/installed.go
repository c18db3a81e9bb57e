package inject

import (
	"context"
	"encoding/json"
	"net/netip"
	"time"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/deploy/installation"
)

// lookupTimeout limits the wait for a cluster, which the command can do without.
const lookupTimeout = 5 * time.Second

// controlPlaneManifest returns YAML that has the control plane's Deployment: the chart rendered with the given values, or
// without any the installed Deployment. If that cannot be read, it warns and renders the chart's defaults. primary is an address
// of the cluster's primary IP family, and is invalid without a cluster.
func controlPlaneManifest(ctx context.Context, g *command.Globals, values, set []string) (text []byte, primary netip.Addr, err error) {
	if len(values)+len(set) > 0 {
		text, err = chart.Rendered(values, set)
		return text, primary, err
	}
	reason := "no Kubernetes cluster is selected"
	if g.InKubernetes() {
		var deployment map[string]any
		deployment, primary, err = installedControlPlane(ctx, g)
		if deployment != nil {
			text, err = json.Marshal(deployment)
			return text, primary, err
		}
		reason = "the cluster has no Isthmus control plane"
		if err != nil {
			reason = err.Error()
		}
	}
	g.Printer.Progressf("warning: using the default sidecar image and settings: %s\n"+
		"  select the cluster with --context, or pass your Helm values with --values or --set", reason)
	text, err = chart.Rendered(nil, nil)
	return text, primary, err
}

func installedControlPlane(ctx context.Context, g *command.Globals) (map[string]any, netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	if g.DefaultContext() != "" {
		ctx, cancel = context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
	}
	cluster, err := g.OpenKubernetes()
	if err != nil {
		return nil, netip.Addr{}, err
	}
	deployment, err := cluster.Object(ctx, "apps/v1", "Deployment", chart.Namespace, "isthmus-controlplane")
	return deployment, installation.PrimaryAddress(ctx, cluster.Object), err
}
