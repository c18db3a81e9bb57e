package hostload

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// This file has what the control plane and a sidecar's agent share for routing by Host and SNI.
// See docs/design/xds.md#routing-by-host.

const (
	// Resource is the OnDemand resource that has the [Table]. Only an agent that subscribes to it routes by host.
	Resource = "/by-host"
	// Splitter names the listener and the Envoy cluster that give each Host of a client's connection a connection of its own.
	Splitter = "on_demand_by_host"
	// Socket is the file name of that listener's Unix socket.
	Socket = "host.sock"
	// Routes names the route configuration for the ports in [Table.Inspected]. Its first virtual host leads to the agent, which
	// adds the names of the hosts to it.
	Routes = "by_host"
)

// LinkLocal is never routed by host, so that a cloud's metadata server does not depend on the control plane.
var LinkLocal = netip.MustParsePrefix("169.254.0.0/16")

// Kind is what a [Fact] states.
type Kind string

// The kinds.
const (
	HTTPPort Kind = "http"   // some host declares Port as HTTP
	TLSPort  Kind = "tls"    // some ServiceEntry declares Port as TLS
	RawPort  Kind = "raw"    // some host's clients may write to Port and close at once, which Envoy's inspectors would lose
	Domain   Kind = "domain" // some Service in the domain Name can get requests on Port
	Routed   Kind = "routed" // the host Name has routes for Port, but is no service
	Direct   Kind = "direct" // the ServiceEntry of the host Name lets clients choose the address
)

// Fact is one statement about the mesh. None names a single Service, so that most new Services change no [Table].
type Fact struct {
	Kind Kind
	Name string
	Port uint32
}

// Hash stands for the fact in a [Table], because a sidecar may not see every host.
func (f Fact) Hash() uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %d", f.Kind, f.Name, f.Port))
	return binary.BigEndian.Uint64(sum[:])
}

// Table tells an agent which ports and names can belong to a host.
type Table struct {
	// Facts are sorted hashes.
	Facts []uint64 `json:"facts"`
	// Aliases maps ExternalName Services to their targets.
	Aliases       map[string]string `json:"aliases,omitempty"`
	ClusterDomain string            `json:"clusterDomain,omitempty"`
	RegistryOnly  bool              `json:"registryOnly,omitempty"`
	// Silence is the timeout of protocol detection.
	Silence time.Duration `json:"silence"`
	// Inspected are the ports on which Envoy can tell names apart, so that external traffic skips the agent.
	Inspected []uint32 `json:"inspected,omitempty"`
	// Names cover every name with a dot that can be a host's, apart from those of ServiceEntries. They may start with "*.".
	Names []string `json:"names,omitempty"`
}

// Has reports whether the table states a fact.
func (t *Table) Has(kind Kind, name string, port uint16) bool {
	_, found := slices.BinarySearch(t.Facts, Fact{kind, name, uint32(port)}.Hash())
	return found
}
