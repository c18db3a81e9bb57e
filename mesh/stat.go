package mesh

import (
	"fmt"
	"strings"
)

// Patterns, for regular expressions, of what Envoy's statistics are counted by: the second part of their names
// ("cluster.NAME.upstream_rq_total"). Such a name has no dot and no bar, which would break the hierarchy of the statistics.
const (
	AnyStat     = `[^.]+`
	InboundStat = `inbound_[0-9]+` // at the application's own sidecar
	IngressStat = `ingress_[0-9]+` // at an ingress gateway
	// ClientConnections are what clients of a proxy have open: at listeners with a socket, and at those of virtual addresses.
	// Connections of the internal listeners are the proxy's own, pooled, and outlive every client.
	ClientConnections = `listener\.(` + OutboundListeners + `|[0-9.]*_[0-9]*)\.downstream_cx_active`
)

// OutboundListeners is what the listeners of virtual addresses count under, all together: ten statistics, and not ten each.
const OutboundListeners = "outbound"

// StatName is the name of a host's port: outbound_<port>_<service>_<namespace>_<local|clusterset>[_<subset>], or
// outbound_<port>_<host>[_<subset>] where the host is no service of the mesh.
func StatName(port uint32, subset string, h Host) string {
	name, clusterSet, ok := ParseHost(h)
	if !ok {
		return withSubset(fmt.Sprintf("outbound_%d_%s", port, strings.NewReplacer(".", "_", "|", "_").Replace(string(h))), subset)
	}
	domain := "local"
	if clusterSet {
		domain = "clusterset"
	}
	return withSubset(fmt.Sprintf("outbound_%d_%s_%s_%s", port, name.Name, name.Namespace, domain), subset)
}

func withSubset(stat, subset string) string {
	if subset == "" {
		return stat
	}
	return stat + "_" + strings.ReplaceAll(subset, ".", "_")
}

// PartStatName is the name of what one cluster has of a host.
func PartStatName(stat string, c ClusterName) string { return "part_" + string(c) + "_" + stat }

// InboundStatName is the name of a port of the sidecar's own application.
func InboundStatName(port uint32) string { return fmt.Sprintf("inbound_%d", port) }

// IngressStatName is the name of a port at which an ingress gateway is called from outside.
func IngressStatName(port uint32) string { return fmt.Sprintf("ingress_%d", port) }

// GatewayStatName is the name of another cluster's gateways.
func GatewayStatName(c ClusterName) string { return "gateway_" + string(c) }

// OnDemandStat is the statistics name of the Envoy cluster that leads connections through the agent.
const OnDemandStat = OutboundListeners + "_on_demand"
