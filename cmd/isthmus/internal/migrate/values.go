package migrate

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/istioinstall"
	"isthmus.dev/isthmus/internal/settings"
)

// helmCounterparts maps Helm values to the field of an IstioOperator's spec that has their meaning.
var helmCounterparts = map[string]string{
	"injection.terminationDrainDuration": "meshConfig.defaultConfig.terminationDrainDuration",
	"proxy.concurrency":                  "meshConfig.defaultConfig.concurrency",
	"proxy.mergeMetrics":                 "meshConfig.enablePrometheusMerge",
	"proxy.resources":                    "values.global.proxy.resources",
	"proxy.includeIPRanges":              "values.global.proxy.includeIPRanges",
	"proxy.excludeIPRanges":              "values.global.proxy.excludeIPRanges",
	"clusterDomain":                      "values.global.proxy.clusterDomain",
	"cni.enabled":                        "components.cni.enabled",
}

// first returns the first revision, or an empty one.
func (p *planner) first() *revision {
	if len(p.revisions) == 0 {
		return &revision{}
	}
	return p.revisions[0]
}

// helmValues enables no gateway. The chart's would serve Istio's Gateways without their Service's restrictions, ports and policies.
func (p *planner) helmValues() fields {
	values, spec := fields{}, with(p.first().operator, "meshConfig", p.first().written)
	set := func(applies bool, path string, value any) {
		if applies {
			values = with(values, path, value)
		}
	}
	for value, field := range helmCounterparts {
		set(at(spec, field) != nil && at(spec, field) != "", value, at(spec, field))
	}
	set(p.hasIstio, "injection.istioLabel", false)
	set(p.input.ClusterDomain != "" && string(p.input.ClusterDomain) != defaultDomain, "clusterDomain", string(p.input.ClusterDomain))
	set(p.roles[istioinstall.IstioCNI] > 0, "cni.enabled", true)
	return values
}

func (p *planner) hasIngress() bool {
	return p.roles[istioinstall.IstioIngress] > 0 || p.operatorGateway("ingressGateways", "default", "demo")
}

func (p *planner) hasEgress() bool {
	return p.roles[istioinstall.IstioEgress] > 0 || p.operatorGateway("egressGateways", "demo")
}

// operatorGateway reports whether the IstioOperator lists a gateway, or lists none and has a profile that includes one.
func (p *planner) operatorGateway(component string, profiles ...string) bool {
	spec := p.first().operator
	if listed := list(spec, "components."+component); len(listed) > 0 {
		return slices.ContainsFunc(listed, func(gateway any) bool { return at(gateway, "enabled") != false })
	}
	return spec != nil && slices.Contains(profiles, cmp.Or(text(spec, "profile"), "default"))
}

// differences returns the changes in behaviour that this configuration is exposed to.
func (p *planner) differences() []string {
	has := map[string]bool{}
	for _, name := range p.input.Objects {
		has[name.Kind] = true
	}
	written, services := p.first().written, has[config.KindService]
	out := []string{}
	for _, d := range []struct {
		matters bool
		text    string
	}{
		{services, "Load balancing is ROUND_ROBIN instead of LEAST_REQUEST, unless a DestinationRule sets it."},
		{services, "Outlier detection and locality failover are on without a DestinationRule."},
		{has[config.KindVirtualService], "Routes without retries repeat requests that reached no application, and never an error response."},
		{has[config.KindServiceEntry] && text(written, "defaultConfig.proxyMetadata.ISTIO_META_DNS_CAPTURE") != "true",
			"Sidecars capture DNS, so the hosts of ServiceEntries resolve to virtual IPs."},
		{has[config.KindAuthorizationPolicy], "Applications see identities in the trust domain CLUSTER.FEDERATION, for example in " +
			"x-forwarded-client-cert. Principals in policies keep matching."},
		{has[config.KindRequestAuthentication], "The control plane fetches the JWKS, and jwksUri must use HTTPS unless it names a Service."},
		{at(written, "enableAutoMtls") == false, "enableAutoMtls is false in Istio. Isthmus's sidecars use mTLS without a DestinationRule."},
		{at(written, "defaultConfig.tracing.zipkin") != nil || len(list(written, "defaultProviders.tracing")) > 0,
			"Traces go to the control plane, which forwards them to the collector that --otlp-endpoint in controlPlane.args names."},
		{len(list(p.spec, settings.LuaNamespaces.Field)) > 0, "Lua runs only for the namespaces in luaNamespaces. A script can read the " +
			"keys of the proxies that run it, so check who may write EnvoyFilters there before you apply the MeshSettings."},
		{has[config.KindGateway] || p.hasIngress(), "Istio's policies do not know the identities of Isthmus's gateways, so move gateways last."},
		{has[config.KindGateway] || p.hasIngress(), "Gateways move in place, with their Service. Do not enable the chart's ingress gateway: " +
			"it would serve the same Gateways at a new address, without the restrictions and policies of yours."},
		{p.hasEgress(), "An egress gateway serves only the sidecars of its own mesh, so run one in each mesh until the last client has moved."},
	} {
		if d.matters {
			out = append(out, d.text)
		}
	}
	return out
}
