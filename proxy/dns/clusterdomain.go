package dns

import (
	"strings"

	wire "github.com/miekg/dns"
)

// ClusterDomain returns the DNS domain of a Kubernetes cluster from a pod's resolv.conf, in which the kubelet lists svc.DOMAIN
// after NAMESPACE.svc.DOMAIN. It is empty if the pod does not use the cluster's search list.
func ClusterDomain(file string) string {
	config, err := wire.ClientConfigFromFile(file)
	if err != nil || len(config.Search) < 2 || !strings.HasSuffix(config.Search[0], "."+config.Search[1]) {
		return ""
	}
	if domain, ok := strings.CutPrefix(config.Search[1], "svc."); ok {
		return domain
	}
	return ""
}
