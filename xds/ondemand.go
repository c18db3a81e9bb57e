package xds

// OnDemandType is the type URL of workloadpb.OnDemand. An agent that can load hosts on demand requests it before any other type,
// and subscribes to a host or an address to load it. The type is not among [Types], because other clients do not use it.
//
// Its responses wait for no other type, so that the agent can answer a DNS query while Envoy is busy. It is the last type all the
// same, so the agent learns of a removal first, and can subscribe again before Envoy loses the listeners.
const OnDemandType = "type.googleapis.com/isthmus.workload.v1.OnDemand"

// OnDemandIndex is the name of the resource with the workloadpb.OnDemandIndex. No host has this name.
const OnDemandIndex = "/index"

// The resources that carry a connection to an address without a listener through the agent. Each has the address of a Unix socket
// without a directory, which the agent adds. Every connection starts with a PROXY protocol header.
const (
	// OnDemandCluster leads to the agent.
	OnDemandCluster = "on_demand"
	// LoadedListener takes connections back from the agent. If their listener is still missing, it returns them to the agent.
	LoadedListener = "on_demand_loaded"
	// UnlistedListener takes back those for which there will be no listener, and applies the outbound traffic policy.
	UnlistedListener = "on_demand_unlisted"

	OnDemandSocket = "load.sock"
	LoadedSocket   = "known.sock"
	UnlistedSocket = "other.sock"
)
