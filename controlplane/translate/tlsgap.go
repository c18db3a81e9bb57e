package translate

import (
	"net/netip"

	"isthmus.dev/isthmus/rule"
)

// This file describes the servers at which a DestinationRule's TLS mode cannot be met.

// TLSGap is a server that would get plaintext in spite of Demand.
type TLSGap struct {
	Demand *rule.ClientTLS
	// Server names it for people.
	Server string
	// Prefix and Port are set if clients connect to the server's own address, and not through the host's Envoy cluster.
	Prefix netip.Prefix
	Port   uint32
	// Shared is set if that address may be another namespace's too, so that it is not closed for every client.
	Shared bool
	// UnlessMeshed is valid if there is no gap while a workload with a sidecar, in the host's namespace, has this address.
	UnlessMeshed netip.Addr
}
