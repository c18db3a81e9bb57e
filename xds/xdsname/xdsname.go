// Package xdsname has the names by which a proxy's agent finds the resources of controlplane/translate, which it does not link.
// Agents of the previous release rely on these values.
package xdsname

import (
	"strings"

	"isthmus.dev/isthmus/mesh/traffic"
)

// Listeners.
const (
	// OutboundListener gets every connection of a sidecar's workload.
	OutboundListener = "outbound"
	// GatewayListener has the ports of an east-west gateway.
	GatewayListener = "gateway"
	// EgressPrefix precedes a member's name in that of the internal listener for its gateways.
	EgressPrefix = "egress_"
	// DirectPrefix replaces EgressPrefix in the slots that the agent connects straight to those gateways.
	DirectPrefix = "direct_"
	// EdgePrefix precedes the port in the name of an import's listener on an edge proxy. Its filter chain is named HOST:PORT.
	EdgePrefix = "edge_"
	// ManagerPrefix precedes HASH|ROUTES in the name of a connection manager that a gateway's agent serves by ECDS. It also starts
	// the names of the filter chains with which Envoy only validates such managers.
	ManagerPrefix = "manager|"
)

// Envoy clusters.
const (
	// BlackHole has no endpoints.
	BlackHole = traffic.BlackHole
	// OutboundPrefix precedes PORT|SUBSET|HOST.
	OutboundPrefix = "outbound|"
	// InboundPrefix precedes a port of the application.
	InboundPrefix = "inbound|"
	// GatewayPrefix precedes a member's name in that of the cluster of its gateways.
	GatewayPrefix = "gateway|"
	// PodsPrefix starts the name of a static cluster for the pods of a headless import.
	PodsPrefix = "pods|"
	// PartSeparator precedes a member's name in that of one part of an aggregate cluster.
	PartSeparator = "@"
	// TwinPrefix precedes a cluster's name in that of its twin for WebSockets, which the agent makes when Envoy requests it.
	TwinPrefix = "websocket|"
)

// WebSockets.
const (
	// TwinLoader is the HTTP filter that requests a twin.
	TwinLoader = "isthmus.websocket"
	// HandshakeRoutes names a virtual host's list of routes that lead to twins. It is the first branch of the host's matcher.
	HandshakeRoutes = "websocket"
)

// LocalLimit is the HTTP filter, in a route's chain, that has the token buckets of RateLimits.
const LocalLimit = "envoy.filters.http.local_ratelimit"

// Keys in a cluster's metadata.
const (
	// DedicatedKey marks a cluster whose WebSockets share no connection, for h2UpgradePolicy DO_NOT_UPGRADE.
	DedicatedKey = "isthmus.dedicated_websockets"
	// WideKey marks a cluster whose HTTP/2 window a DestinationRule has chosen, so that no memory limit narrows it.
	WideKey = "isthmus.wide_window"
	// DrainedKey marks an ingress gateway's [BlackHole] while its cluster is drained. A marker that was an Envoy cluster of its own
	// would linger after an undrain.
	DrainedKey = "isthmus.cluster_drained"
)

// Keys in an endpoint's metadata.
const (
	// OpaqueKey marks the slots that TCP connections use.
	OpaqueKey = "isthmus.opaque"
	// PlaintextKey, in the transport socket match, marks an endpoint without a sidecar.
	PlaintextKey = "clear"
)

// AnchorSecret is the SDS secret with the local trust anchors.
const AnchorSecret = "ANCHOR"

// HostOf returns the host in a name that starts with OutboundPrefix, or "". The filter chains of headless pods have such names.
func HostOf(name string) string {
	if fields := strings.Split(name, "|"); len(fields) > 3 && strings.HasPrefix(name, OutboundPrefix) {
		return fields[3]
	}
	return ""
}
