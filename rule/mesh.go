package rule

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule/istiotrust"
	"isthmus.dev/isthmus/rule/resilience"
)

// Mesh is what counts for the whole mesh of a cluster.
type Mesh struct {
	Origin
	// Root is the namespace whose rules are for callers of every namespace, and whose policies are for all workloads; empty:
	// see [Mesh.Roots].
	Root string
	// Aliases are trust domains that policies treat as this cluster's own, sorted.
	Aliases []string
	// Exports apply to objects without exportTo.
	Exports ExportDefaults
	// HostOwners reserves hosts for namespaces.
	HostOwners HostOwners `json:",omitempty"`
	// GatewayNamespaces have the shared gateways; see [Listen.Reaches].
	GatewayNamespaces []string `json:",omitempty"`
	// Istio is the Istio mesh whose workloads count as this cluster's; nil if there is none.
	Istio *istiotrust.Setting `json:",omitempty"`
	// IstioGateways are the HOST:PORT addresses of that mesh's east-west gateways, by cluster.
	IstioGateways map[string][]string `json:",omitempty"`
	// Closed says that connections to what no service names are refused; else they pass.
	Closed bool
	// Open says that calls come encrypted or in clear text where no object says in which form: so in Kubernetes, where callers without
	// a sidecar were there before.
	Open bool
	// ClusterDomain is the DNS domain of the cluster's Services; see [Mesh.Domain].
	ClusterDomain mesh.ClusterDomain
	// IPStack is the cluster's; see [Mesh.Stack].
	IPStack ipstack.Stack `json:",omitempty"`
	// Localities order the endpoints of hosts without a localityLbSetting of their own.
	Localities LocalityDefaults
	// Unreachable applies to exporters whose control plane is unreachable; see [Mesh.UnreachablePolicy].
	Unreachable UnreachablePolicy
	// Authorizers by name.
	Authorizers map[string]*Authorizer
	// Proxies is how many there are before ingress gateways that say rightly, in x-forwarded-for, from where they were called.
	Proxies uint32
	// Gateway are the settings of ingress and egress gateways.
	Gateway GatewaySettings
	// Paths is the path normalization of every proxy.
	Paths Paths
	// Protocols are the settings for protocol detection and HTTP/1.1.
	Protocols Protocols
	// FailureDetection applies to hosts for which no DestinationRule selects a profile.
	FailureDetection resilience.Profile
	// LoadAllHosts turns load on demand off: every sidecar gets every host that it may see.
	LoadAllHosts bool
	// Global is [mesh.AnnotationGlobal] for the services whose Service and Namespace do not set it.
	Global bool `json:",omitempty"`
	// TrustEdge overrides the installation's default for [Principals.TrustEdge]; nil keeps it.
	TrustEdge *bool `json:",omitempty"`
	// RequireGuards overrides the installation's default for denying the pods of unenforced guards; nil keeps it.
	RequireGuards *bool `json:",omitempty"`
	// StrictGuards overrides the installation's default for the setting strictGuards; nil keeps it.
	StrictGuards *bool `json:",omitempty"`
	// LuaNamespaces are those whose EnvoyFilters may have Lua.
	LuaNamespaces []string `json:",omitempty"`
	// Tracing applies where no Telemetry overrides it; it may be nil.
	Tracing *Tracing `json:",omitempty"`
	// Sinks of access logs, by name; beside them there is [StandardSink], unless it is among them.
	Sinks map[string]*Sink
	// Logged is where the calls of workloads are logged of which no object says anything; nil: nowhere.
	Logged *Sink
	// Standard are the sinks that are meant where none is named. They are used also where no object says anything.
	Standard []string
	// Tracers are the names by which a Telemetry may say that traces are told; they go one way.
	Tracers []string
}

// Sink is the one of a name; nil if there is none.
func (m *Mesh) Sink(name string) *Sink {
	if m != nil && m.Sinks[name] != nil {
		return m.Sinks[name]
	}
	if name == StandardSink {
		return &Sink{To: StandardOutput}
	}
	return nil
}

// StandardOutput is the file that stands for a proxy's own output.
const StandardOutput = "/dev/stdout"

// standard are the names of the sinks that are meant where none is named.
func (m *Mesh) standard() []string {
	if m == nil || len(m.Standard) == 0 {
		return []string{StandardSink}
	}
	return m.Standard
}

// always are the logs where no object says anything of them.
func (m *Mesh) always() []Log {
	if m == nil {
		return nil
	}
	var out []Log
	for _, name := range m.Standard {
		if s := m.Sink(name); s != nil {
			out = append(out, Log{Sink: s})
		}
	}
	if out == nil && m.Logged != nil {
		out = []Log{{Sink: m.Logged}}
	}
	return out
}

// Authorizer is the one of a name; nil if there is none.
func (m *Mesh) Authorizer(name string) *Authorizer {
	if m == nil {
		return nil
	}
	return m.Authorizers[name]
}

// AuthorizerHosts returns the hosts of all authorizers, in no order. m may be nil.
func (m *Mesh) AuthorizerHosts() []mesh.Host {
	if m == nil {
		return nil
	}
	var out []mesh.Host
	for _, a := range m.Authorizers {
		out = append(out, a.Server.Host)
	}
	return out
}

// AuthorizerAt reports whether a host is an authorizer's, and returns its namespace if one is named. m may be nil.
func (m *Mesh) AuthorizerAt(host mesh.Host) (namespace string, ok bool) {
	if m == nil {
		return "", false
	}
	for _, a := range m.Authorizers {
		if a.Server.Host == host {
			namespace, ok = max(namespace, a.Namespace), true // package config allows one namespace for a host
		}
	}
	return namespace, ok
}

// Authorizer is a server that is asked whether a call is let in.
type Authorizer struct {
	Origin
	Name string
	// Server is asked: a host of the mesh and its port.
	Server Target
	// Namespace is the one whose ServiceEntry defines Server; empty if MeshSettings names none.
	Namespace string
	// GRPC says that it speaks Envoy's protocol by gRPC; else it answers copies of the requests by HTTP.
	GRPC bool
	// HTTP is Envoy's filter that asks about requests. It lacks the Envoy cluster of Server: in http_service.server_uri.cluster, or for
	// GRPC in grpc_service.envoy_grpc.cluster_name.
	HTTP Fragment
}

// Domain returns the DNS domain of the cluster's Services. m may be nil.
func (m *Mesh) Domain() mesh.ClusterDomain {
	if m == nil {
		return ""
	}
	return m.ClusterDomain
}

// Stack returns the IP families that the cluster's proxies carry. m may be nil.
func (m *Mesh) Stack() ipstack.Stack {
	if m == nil {
		return ipstack.IPv4
	}
	return m.IPStack
}

// Owners returns HostOwners. m may be nil.
func (m *Mesh) Owners() HostOwners {
	if m == nil {
		return nil
	}
	return m.HostOwners
}

// Clusters returns the setting meshClusters, sorted. m may be nil.
func (m *Mesh) Clusters() []string {
	if m == nil || m.Localities.Boundaries == nil {
		return nil
	}
	return m.Localities.Boundaries.Clusters
}
