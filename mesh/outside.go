package mesh

import (
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh/ipstack"
)

// Outside describes a service that is none of the cluster's own: a host that somebody has entered. Its Service.Name has the host
// as Name and no Namespace; further definitions of the same host have a [RivalName].
type Outside struct {
	// Object entered it: of several that are merged the oldest. Since is its age: less is older, 0 is of one that is not stored yet.
	Object ObjectName
	Since  int64
	// Root is set if Object is in a root namespace.
	Root bool `json:",omitempty"`
	// Wider are other namespaces' wildcard entries that cover the host. Each keeps it for its own clients, or with Root for all.
	Wider []*Service `json:"-"`
	// Merged are the newer ServiceEntries of the same namespace whose ports and endpoints it includes.
	Merged []ObjectName `json:",omitempty"`
	// Rivals are the host's other definitions, oldest first. Only the oldest definition lists them.
	Rivals []ServiceName `json:",omitempty"`
	// Resolution is how the addresses of Endpoints are found.
	Resolution Resolution
	// Endpoints serve the host, without sidecars: they get what the application sent. None: the workloads that the selector picks do.
	Endpoints []Endpoint
	// Addresses are those by which clients call the host, beside its virtual address.
	Addresses []netip.Addr
	// Ranges are further addresses by which clients call the host, sorted.
	Ranges []netip.Prefix `json:",omitempty"`
	// KeepsDestination is set if connections to Ranges go to their original destination rather than to Endpoints.
	KeepsDestination bool `json:",omitempty"`
	// NoResolution is set if the entry has the resolution NONE.
	NoResolution bool `json:"-"`
	// Contested are further addresses, which an older entry claims too. They lead here for the callers for whom this entry wins.
	Contested []netip.Addr `json:",omitempty"`
	// Namespaces are those whose workloads see it; empty: all.
	Namespaces []string
	// DefaultNamespaces is set if the entry has no exportTo, so that the mesh's default applies.
	DefaultNamespaces bool `json:",omitempty"`
	// Names are those of which a server's certificate has to have one, where the sidecar encrypts and no rule says any.
	Names []string `json:",omitempty"`
}

// Resolution is how a sidecar gets from an endpoint to an address.
type Resolution string

// The resolutions.
const (
	Static     Resolution = ""       // endpoints are addresses
	ByName     Resolution = "dns"    // every address that a name has is an endpoint
	RoundRobin Resolution = "dns-rr" // the first address that a name has when a connection is made
	Asked      Resolution = "asked"  // of a pattern: the name that the client asks for, whatever Endpoints say
)

// Endpoint is where a service outside is served.
type Endpoint struct {
	// Address is an IP address, or a name.
	Address string
	// Ports are those that differ from the service's, by the name of the service's port.
	Ports  map[string]uint32
	Labels map[string]string
	Zone   string
	// Weight relative to the others, 1 or more.
	Weight uint32
	// Targets is set where entries are merged. It maps the service ports that the endpoint serves to its own, and replaces Ports.
	Targets map[uint32]uint32 `json:",omitempty"`
}

// Target returns the port at which the endpoint serves a service port; ok is false if it does not serve it.
func (e *Endpoint) Target(p Port) (port uint32, ok bool) {
	if e.Targets != nil {
		port, ok = e.Targets[p.Number]
		return port, ok
	}
	if port, ok = e.Ports[p.Name]; !ok {
		port = p.TargetPort
	}
	return port, true
}

// Has reports whether a ServiceEntry is part of the service.
func (o *Outside) Has(entry ObjectName) bool {
	return o.Object == entry || slices.Contains(o.Merged, entry)
}

// Claimed returns all addresses that the service's entries list.
func (o *Outside) Claimed() []netip.Addr { return slices.Concat(o.Addresses, o.Contested) }

// RivalName is the name of the service that a ServiceEntry defines for a host that an older entry defines too.
func RivalName(h Host, entry ObjectName) ServiceName {
	return ServiceName{Namespace: entry.Namespace + "/" + entry.Name, Name: string(h)}
}

// IsRival reports whether s is a [RivalName].
func (s ServiceName) IsRival() bool { return strings.Contains(s.Namespace, "/") }

// ResolverAddress is where a sidecar's name server answers the sidecar itself, which asks for what is outside of the mesh: none of the
// mesh's virtual addresses is among the answers.
const ResolverAddress = "127.0.0.1:15054"

// Virtual is the range of the mesh's virtual addresses: of class E (RFC 1112 §4), which no network routes.
var Virtual = ipstack.Virtual4

// OutsideName is the name of the service that a host outside of the mesh has.
func OutsideName(h Host) ServiceName { return ServiceName{Name: string(h)} }

// IsPattern tells whether a host stands for all names below another: *.example.com.
func IsPattern(h Host) bool { return strings.HasPrefix(string(h), "*.") }

// ServiceOf is the service of a host, which is one outside where the name is no service's; clusterSet as [ParseHost] has it.
func ServiceOf(h Host) (name ServiceName, clusterSet bool) {
	name, clusterSet, ok := ParseHost(h)
	if !ok {
		return OutsideName(h), false
	}
	return name, clusterSet
}

// Home is the namespace whose workloads the selector picks, and whose rules come before those of others.
func (s *Service) Home() string {
	if s.Outside != nil {
		return s.Outside.Object.Namespace
	}
	return s.Name.Namespace
}

// Sees tells whether workloads of a namespace see the service; the empty one is any that Namespaces does not name.
func (o *Outside) Sees(namespace string) bool {
	return o == nil || len(o.Namespaces) == 0 || slices.ContainsFunc(o.Namespaces, func(to string) bool { return InNamespace(namespace, to) })
}

// OnLoopback reports whether an endpoint is in the pod of the proxy that connects to it. o may be nil.
func (o *Outside) OnLoopback() bool {
	return o != nil && slices.ContainsFunc(o.Endpoints, func(e Endpoint) bool {
		switch e.Address { // Envoy resolves these names without the agent, by /etc/hosts or RFC 6761
		case "127.0.0.1", "localhost.localdomain", "localhost4.localdomain4", "localhost6.localdomain6":
			return true
		}
		return strings.HasSuffix(e.Address, ".localhost")
	})
}
