package kubelist

import (
	"cmp"

	"k8s.io/client-go/tools/clientcmd"

	"isthmus.dev/isthmus/cli/command"
)

// CurrentContext returns the current context of $KUBECONFIG or ~/.kube/config, or "" if there is none. Unlike kubectl,
// it never falls back to a pod's service account.
func CurrentContext() string {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.MigrationRules = nil // they write to the home directory
	config, err := rules.Load()
	if err != nil {
		return ""
	}
	return config.CurrentContext
}

// ClusterOf returns the name that the kubeconfig gives a context's cluster, or "" if it has no such context.
func ClusterOf(at command.Kubernetes) string {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.MigrationRules, rules.ExplicitPath = nil, at.Kubeconfig
	config, err := rules.Load()
	if err != nil {
		return ""
	}
	if selected := config.Contexts[cmp.Or(at.Context, config.CurrentContext)]; selected != nil {
		return selected.Cluster
	}
	return ""
}
