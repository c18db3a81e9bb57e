package kubelist

import (
	"cmp"
	"context"
	"slices"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"isthmus.dev/isthmus/cli/command"
)

// CurrentContext returns the current context of $KUBECONFIG or ~/.kube/config, or "" if there is none. Unlike kubectl,
// it never falls back to a pod's service account.
func CurrentContext() string { return kubeconfig(command.Kubernetes{}).CurrentContext }

// kubeconfig is empty if the files cannot be read.
func kubeconfig(at command.Kubernetes) *api.Config {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.MigrationRules, rules.ExplicitPath = nil, at.Kubeconfig // migrations write to the home directory
	config, err := rules.Load()
	if err != nil {
		return api.NewConfig()
	}
	return config
}

// ClusterOf returns the name that the kubeconfig gives a context's cluster, or "" if it has no such context.
func ClusterOf(at command.Kubernetes) string {
	config := kubeconfig(at)
	if selected := config.Contexts[cmp.Or(at.Context, config.CurrentContext)]; selected != nil {
		return selected.Cluster
	}
	return ""
}

// KnownNamespaces implements [command.Teams].
func (c Client) KnownNamespaces(ctx context.Context) (names []string) {
	cluster := ClusterOf(c.At)
	for _, entry := range kubeconfig(c.At).Contexts {
		if entry.Cluster == cluster {
			names = append(names, cmp.Or(entry.Namespace, "default"))
		}
	}
	slices.Sort(names)
	return append(names, c.ListNamespaces(ctx)...)
}
