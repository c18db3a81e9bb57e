package kubelist

import "k8s.io/client-go/tools/clientcmd"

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
