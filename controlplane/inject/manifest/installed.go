package manifest

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/installation"
)

// lookupTimeout limits the wait for a cluster, which the command can do without.
const lookupTimeout = 5 * time.Second

// controlPlaneManifest returns YAML that has the control plane's Deployment: the chart rendered with the given values, or
// without any the installed Deployment. If that cannot be read, it warns and renders the chart's defaults.
func controlPlaneManifest(ctx context.Context, g *cli.Globals, values, set []string) ([]byte, error) {
	if len(values)+len(set) > 0 {
		return chart.Rendered(values, set)
	}
	reason := "no Kubernetes cluster is selected"
	if g.InKubernetes() {
		deployment, err := installedControlPlane(ctx, g)
		if errors.Is(err, installation.ErrIPv6) {
			return nil, err
		}
		if deployment != nil {
			return json.Marshal(deployment)
		}
		reason = "the cluster has no Isthmus control plane"
		if err != nil {
			reason = err.Error()
		}
	}
	g.Printer.Progressf("warning: using the default sidecar image and settings: %s\n"+
		"  select the cluster with --context, or pass your Helm values with --values or --set", reason)
	return chart.Rendered(nil, nil)
}

func installedControlPlane(ctx context.Context, g *cli.Globals) (map[string]any, error) {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	if g.DefaultContext() != "" {
		ctx, cancel = context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
	}
	cluster, err := g.OpenKubernetes()
	if err != nil {
		return nil, err
	}
	deployment, err := cluster.Object(ctx, "apps/v1", "Deployment", chart.Namespace, "isthmus-controlplane")
	if deployment == nil {
		return nil, err
	}
	return deployment, installation.RequireIPv4Cluster(ctx, cluster.Object)
}
