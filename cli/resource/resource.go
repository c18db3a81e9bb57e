// Package resource implements the commands for configuration resources of any kind: `isthmus apply`, `analyze`, `migrate`, `get`,
// `delete` and `diff`.
package resource

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// Config provides what analyze needs to work without a control plane.
type Config struct {
	// Analyze finds what is wrong among objects that are checked without a control plane, and would be with others that are there.
	Analyze func(there, set []config.Object) []mesh.Finding
	// Kubernetes reads a cluster from its API server. If RBAC forbids reading all namespaces, it reads the named one.
	// An empty domain means that of the installed control plane.
	Kubernetes func(ctx context.Context, from command.Kubernetes, namespace string, domain mesh.ClusterDomain) (*Cluster, error)
	// Differences finds what Istio treats differently.
	Differences func([]mesh.Update) []mesh.Finding
	// Pods compiles the Pods among some objects.
	Pods func(objects []map[string]any) []config.Object
	// Migration reads a cluster for migrate.
	Migration func(ctx context.Context, from command.Kubernetes, istioNamespaces []string, domain mesh.ClusterDomain) (migrate.Input, error)
}

// Cluster is a Kubernetes cluster that has been read for analysis.
type Cluster struct {
	// Objects is the number of Services and configuration objects.
	Objects int
	// Domain is the DNS domain of the cluster's Services.
	Domain mesh.ClusterDomain
	// Stack has the IP families that its proxies carry.
	Stack ipstack.Stack
	// Limits describe what could not be read.
	Limits []string
	// Findings returns the findings about a namespace, or about all for "".
	Findings func(namespace string) []mesh.Finding
	// Planned returns the findings that applying some objects would bring.
	Planned func(set []config.Object) []mesh.Finding
	// Istio reads Istio's mesh-wide configuration; nil means that there is none.
	Istio func(ctx context.Context, namespaces []string) istio.Configuration
}

func (c *Cluster) istio(ctx context.Context, g *command.Globals) istio.Configuration {
	if c.Istio == nil {
		return istio.Configuration{}
	}
	return c.Istio(ctx, g.IstioNamespaces)
}

// Commands returns the top-level commands of this package.
func Commands(g *command.Globals, offline Config) []*cobra.Command {
	return []*cobra.Command{newApply(g), newAnalyze(g, offline), newMigrate(g, offline), newGet(g), newDelete(g), newDiff(g)}
}
