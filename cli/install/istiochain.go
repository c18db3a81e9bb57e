package install

import (
	"slices"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh/health"
)

// completeIstioChain adds what Istio's meshConfigs specify to the control plane's check of whether Istio accepts our proxies.
func completeIstioChain(checks []command.Check, istio istio.Configuration) {
	at := slices.IndexFunc(checks, func(c command.Check) bool { return c.ID == "istio-chain" })
	if at < 0 {
		return
	}
	check := &checks[at]
	for _, source := range istio.MeshConfigs {
		var config struct {
			TrustDomainAliases []string
			CACertificates     []struct{ TrustDomains []string }
		}
		if source.Err != nil || yamlstream.Unmarshal([]byte(source.Text), &config) != nil {
			continue // the check istio reports it
		}
		domains := config.TrustDomainAliases
		for _, ca := range config.CACertificates {
			domains = append(domains, ca.TrustDomains...)
		}
		switch {
		case check.Status != health.OK && len(config.CACertificates) == 0:
			check.Status = health.Fail
		case istio.TrustDomain != "" && !slices.Contains(domains, istio.TrustDomain):
			check.Status, check.Hint = health.Fail, "add it to Istio's meshConfig; isthmus migrate prints the step"
			check.Message = "trustDomainAliases in ConfigMap " + source.Namespace + "/" + source.Name + " lacks " + istio.TrustDomain +
				", so Istio's proxies reject ours"
		}
	}
}
