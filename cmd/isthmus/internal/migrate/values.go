package migrate

import (
	"fmt"

	"isthmus.dev/isthmus/internal/istioinstall"
)

// helmCounterparts maps Helm values to the field of an IstioOperator's spec that has their meaning.
var helmCounterparts = map[string]string{
	"injection.terminationDrainDuration": "meshConfig.defaultConfig.terminationDrainDuration",
	"proxy.concurrency":                  "meshConfig.defaultConfig.concurrency",
	"proxy.mergeMetrics":                 "meshConfig.enablePrometheusMerge",
	"proxy.resources":                    "values.global.proxy.resources",
	"clusterDomain":                      "values.global.proxy.clusterDomain",
	"cni.enabled":                        "components.cni.enabled",
}

// captureDefaults are the values below global.proxy in Istio's chart, and below proxy in ours, that select the captured traffic.
var captureDefaults = map[string]string{
	"includeIPRanges": "*", "includeInboundPorts": "*", "includeOutboundPorts": "",
	"excludeIPRanges": "", "excludeInboundPorts": "", "excludeOutboundPorts": "",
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
	for name, usual := range captureDefaults {
		value := p.istioValue("global.proxy." + name)
		set(value != nil && value != usual, "proxy."+name, fmt.Sprint(value))
	}
	set(p.hasIstio, "injection.istioLabel", false)
	set(p.group != nil, "edge.enabled", false) // between networks, Istio serves no pod without a sidecar
	set(p.input.ClusterDomain != "" && string(p.input.ClusterDomain) != defaultDomain, "clusterDomain", string(p.input.ClusterDomain))
	set(p.roles[istioinstall.IstioCNI] > 0, "cni.enabled", true)
	return values
}
