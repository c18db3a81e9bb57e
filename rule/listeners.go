package rule

import (
	"net/netip"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// Egress is one egress listener of a Sidecar.
type Egress struct {
	// Port limits the listener to one port of its hosts; 0 is all.
	Port          uint32
	Shown, Hidden []Pattern
}

// Ingress is one ingress listener of a Sidecar.
type Ingress struct {
	// Port has the number at which clients connect to the workload, and the protocol.
	Port mesh.Port
	// Endpoint is where the application listens. An unspecified address is the workload's, and the zero value is that address
	// and Port.
	Endpoint netip.AddrPort
	// NoAddress is set if the endpoint names only a port. Without strictGuards, that means loopback.
	NoAddress bool `json:",omitempty"`
	// TLS is set if the listener is to terminate TLS, which no sidecar can. With strictGuards, the port is closed.
	TLS bool `json:",omitempty"`
}

// LimitsPorts reports whether clients may see only some ports of a host. s may be nil.
func (s *Scope) LimitsPorts() bool {
	return s != nil && slices.ContainsFunc(s.Egress, func(e Egress) bool { return e.Port != 0 })
}

// ShowsPort reports whether an egress listener gives the clients of a namespace one port of a host. It applies in addition to
// [Scope.ShowsTo].
func (s *Scope) ShowsPort(port uint32, caller, namespace string, names ...mesh.Host) bool {
	has := func(p Pattern) bool { return p.has(caller, namespace, names) }
	return !s.LimitsPorts() || slices.ContainsFunc(s.Egress, func(e Egress) bool {
		return (e.Port == 0 || e.Port == port) && slices.ContainsFunc(e.Shown, has) && !slices.ContainsFunc(e.Hidden, has)
	})
}
