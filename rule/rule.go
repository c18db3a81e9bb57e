// Package rule is what the configuration objects of any API come to once they are compiled: parts of Envoy's
// configuration that are complete but for what only the mesh as a whole can say, each with its origin.
//
// Like an object file, an [Object] is made of its source alone (package config) and never changes; its [Target]s are
// symbols, which package translate resolves when it links. Whose rule wins for whom is decided here and nowhere else: see
// [Set.For]. The package knows no API: neither Istio's nor Kubernetes' words mean anything to it.
//
// The files: set.go says whose rule wins, caller.go for whom a match is, mesh.go is what counts for a whole mesh, scope.go what callers know, telemetry.go how calls are told about, producer.go is what comes along with another
// cluster's export; resilience/ has the settings that count where no rule says anything.
package rule

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/resilience"
)

// Fragment is an encoded part of an Envoy message. Fragments of one message, one behind the other, are the message that
// has the fields of all (https://protobuf.dev/programming-guides/encoding/#last-one-wins): to link is to append. It must
// not be changed.
type Fragment []byte

// Encode gives the fragment of a message; equal messages have equal fragments. Invalid UTF-8, the only error there is,
// never gets past package config.
func Encode(m proto.Message) Fragment {
	out, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(fmt.Sprintf("encode %s: %v", m.ProtoReflect().Descriptor().FullName(), err))
	}
	return out
}

// Origin is where a part of a rule was written.
type Origin struct {
	Object mesh.ObjectName
	// Path of the field, as findings have it: spec.http[0].route[1].
	Path string
	// File and Line are those of an object that was read from a file; empty and 0 of one that is stored.
	File string
	Line int
}

// Object is one configuration object, compiled.
type Object struct {
	Name    mesh.ObjectName
	Traffic *Traffic // how requests to hosts are routed
	Policy  *Policy  // settings of the connections to a host
	Access  *Access  // who may call workloads, and in which form
	Mesh    *Mesh    // what counts for the whole mesh of a cluster
	Listen  *Listen  // where gateways let callers in from outside
	Gated   *Gated   // how requests are routed that come by gateways
	Scope   *Scope   // what callers know
	// Observers see more of this cluster than others do.
	Observers *Observers
	Telemetry *Telemetry // how calls are counted, logged and traced
	// DefaultAudience is set for a VirtualService or DestinationRule without exportTo, see [ExportDefaults].
	DefaultAudience bool
	// Source is the object as applied (JSON of the whole object), so that it can travel with an export.
	Source []byte

	// Route, Gateway and Grant are the Gateway API's objects, which are linked with each other.
	Route   *Route
	Gateway *Gateway
	Grant   *Grant
	// BackendTLS is a BackendTLSPolicy.
	BackendTLS *BackendTLS `json:",omitempty"`
	// Revision is the Kubernetes UID and generation of a Route, Gateway or BackendTLS, for the status that is written about it.
	Revision string
}

// Targets are the hosts that the object sends requests to, and copies of them.
func (o *Object) Targets() map[mesh.Host]bool {
	if o == nil || o.Traffic == nil && o.Gated == nil && o.Route == nil {
		return nil
	}
	out := map[mesh.Host]bool{}
	if o.Route != nil {
		o.Route.AddTargets(out)
	}
	if o.Traffic != nil {
		o.Traffic.AddTargets(out)
	}
	if o.Gated != nil {
		o.Gated.AddTargets(out)
	}
	return out
}

// Routes returns the routing for sidecars, or else the one for gateways. It is nil if o is nil or has neither.
func (o *Object) Routes() *Traffic {
	switch {
	case o == nil:
		return nil
	case o.Traffic == nil && o.Gated != nil:
		return &o.Gated.Traffic
	}
	return o.Traffic
}

// Traffic is the routing of one or more hosts.
type Traffic struct {
	Origin
	// Since is the object's age, see [mesh.CompareAge].
	Since int64
	// Hosts are fully qualified, as the object names them.
	Hosts []mesh.Host
	// HTTP and TCP rules in order: the first that matches is used. Those of TLS are for connections that clients encrypt
	// themselves, by the server name they ask for; they come before those of TCP.
	HTTP []HTTP
	TLS  []TCP
	TCP  []TCP
	Audience
	// Delegates are the objects that rules are left to, in order: what they say is put together when objects are joined.
	Delegates []mesh.ObjectName
	// Sources are the callers that matches choose among.
	Sources Sources
	// Attached is set for the rules of a [Route]. Parts are the routes that were merged into this one, if any.
	Attached bool
	Parts    []*Traffic
	// Source is [Object.Source].
	Source []byte
}

// AddTargets adds the hosts that requests are sent to, and copies of them.
func (t *Traffic) AddTargets(out map[mesh.Host]bool) {
	for i := range t.HTTP {
		for j := range t.HTTP[i].Targets {
			out[t.HTTP[i].Targets[j].Host] = true
		}
		for j := range t.HTTP[i].Mirrors {
			out[t.HTTP[i].Mirrors[j].Host] = true
		}
	}
	for _, rules := range [][]TCP{t.TLS, t.TCP} {
		for i := range rules {
			for j := range rules[i].Targets {
				out[rules[i].Targets[j].Host] = true
			}
		}
	}
	delete(out, "") // of targets that are refused
}

// MaxBody bounds the body of what a sidecar answers by itself, in bytes.
const MaxBody = 128 << 10

// HTTP is one rule for requests.
type HTTP struct {
	Origin
	// Name of Envoy's routes.
	Name string
	// Matches are alternatives, at least one.
	Matches []Match
	// Idempotent and Other are the RouteAction for methods that may be repeated and for all others, without clusters:
	// they differ in retries. Idempotent is nil where one action is for all.
	Idempotent, Other Fragment
	// Route are fields of the Route: what is done with header fields of requests and answers.
	Route Fragment
	// Reply is what the sidecar answers by itself, as the field of Route that says it: nobody is asked, and there are no
	// targets. It is nil where requests are sent on.
	Reply Fragment
	// ReplyPort is not 0 where Reply redirects to the port that was called, which it lacks: then it is the scheme's own, which
	// need not be said.
	ReplyPort uint32
	// MayLoop makes a gateway redirect a request even to its own URL, as the Gateway API requires.
	MayLoop bool
	// Answers says which answers are retried and how often, as the fields of a Struct; the budget for such retries lacks the
	// cluster. It is nil where the rule asks for no retries.
	Answers Fragment
	// Targets share the requests, at least one unless there is a Reply.
	Targets []Target
	// Mirrors get copies of requests, whose answers nobody waits for.
	Mirrors []Mirror
	// Filters are what the rule asks of HTTP filters.
	Filters []Filter
	// Rank orders the rules of attached routes.
	Rank Rank
	// Failure is [HTTP.ErrorStatus], or 0 for the default.
	Failure uint32
}

// Mirror is a target that gets copies.
type Mirror struct {
	Target
	// Part are the fields of RequestMirrorPolicy that say of how many requests.
	Part Fragment
}

// Match is one alternative of a rule.
type Match struct {
	Origin
	// Name is Istio's for the route of a named match, ROUTE.MATCH. Only EnvoyFilters use it.
	Name string `json:",omitempty"`
	// Port is the service port the client used; 0 means any.
	Port uint32
	// PortName is the name of that port; empty means any.
	PortName string
	// Route is the RouteMatch.
	Route Fragment
	// Always says that every request to the port matches, of those it is for.
	Always bool
	// From are the callers that it is for; nil is all.
	From *Source
	// Stat is what Envoy counts the requests under; empty is nothing.
	Stat string
	// Claim is where it asks for the claim of a token; without a path it does not.
	Claim Origin
	// Connect is set if the match names the method CONNECT and no path.
	Connect bool
}

// TCP is one rule for connections to a port.
type TCP struct {
	Origin
	// Port is the service port; 0 means any.
	Port uint32
	// To are the addresses that it is for: one of them has the one that was called. Empty is any.
	To []netip.Prefix
	// From are the callers that it is for; nil is all.
	From *Source
	// Names are the server names that a rule of TLS is for: whole, "*." and the end of one, or "*" for any.
	Names   []string
	Targets []Target
}

// For tells whether the rule is for the connections of a caller to an address and port, of whatever server name.
func (r *TCP) For(c Caller, to netip.Addr, port uint32) bool {
	return (r.Port == 0 || r.Port == port) && r.From.Has(c) &&
		(len(r.To) == 0 || slices.ContainsFunc(r.To, func(p netip.Prefix) bool { return p.Contains(to) }))
}

// Target is one weighted destination, by name.
type Target struct {
	Origin
	Host   mesh.Host
	Subset string // of the host's policy; empty means all of the host
	// Port is the service port there; 0 means the port the client used.
	Port uint32
	// Weight relative to the other targets; a single one may have 0.
	Weight uint32
	// Share are fields of its ClusterWeight: what is done with the requests that it gets, and with its answers. It is nil
	// where nothing is.
	Share Fragment
	// Refused says why the target may not be used. It has no Host then, and its share of the traffic fails.
	Refused string
	// Pinned is set if its share does not fail over to the route's other targets.
	Pinned bool `json:",omitempty"`
}

// Policy is what one object says of the connections to a host.
type Policy struct {
	Origin
	// Since is the object's age, see [mesh.CompareAge].
	Since int64
	Host  mesh.Host
	Audience
	// Selector picks the workloads of the object's namespace whose calls it is for; nil: all that the object is for.
	Selector map[string]string
	// FailureDetection applies to every port and subset; empty means the mesh's profile.
	FailureDetection resilience.Profile
	// WideWindow requests the HTTP/2 window for long links, for every port and subset.
	WideWindow bool `json:",omitzero"`
	// Spill applies to every port and subset.
	Spill Spill `json:",omitzero"`
	// Boundary applies to every port and subset, and to the targets of the host's routes. It may be nil.
	Boundary *mesh.Boundary `json:",omitempty"`
	// Settings of all endpoints; subsets override them part by part.
	Settings
	Subsets []Subset
	// Source is [Object.Source].
	Source []byte
}

// Travels tells whether a policy may come along with an export: one that is for some callers stays in its cluster.
func (p *Policy) Travels() bool { return p.Audience == nil && p.Selector == nil }

// Subset is a named part of a host's endpoints.
type Subset struct {
	Origin
	mesh.Subset
	Settings
}

// Settings are the parts of a policy; nil where nothing is said.
type Settings struct {
	Pool     *Part     // connection pool, time-outs and limits
	Ejection *Part     // outlier detection and the panic threshold
	Balance  *Part     // how requests are shared among the endpoints of a rank
	Locality *Locality // order of localities
	TLS      *ClientTLS
	// Header has servers without sidecars told who the client is, before its first byte.
	Header *Header
	// Tunnel are fields of the TcpProxy: connections go through the host to somebody behind it.
	Tunnel *Part
	// Ports are settings of single ports: for such a port they stand in place of all the others.
	Ports *PortSettings
	// Global is [Host.Global], in the result of [Effective.Settings].
	Global bool `json:",omitempty"`
}

// Header is that of the PROXY protocol (https://www.haproxy.org/download/3.0/doc/proxy-protocol.txt).
type Header struct {
	Origin
	Binary bool // version 2
}

// PortSettings are by the number of the service's port.
type PortSettings map[uint32]Settings

// At are the settings for a port.
func (s Settings) At(port uint32) Settings {
	if s.Ports != nil {
		if own, ok := (*s.Ports)[port]; ok {
			own.Header, own.Tunnel = s.Header, s.Tunnel // nothing can be said of them for a port
			return own
		}
	}
	s.Ports = nil
	return s
}

// All are these settings and those of single ports.
func (s Settings) All() []Settings {
	all := []Settings{s}
	if s.Ports != nil {
		for _, port := range slices.Sorted(maps.Keys(*s.Ports)) {
			all = append(all, (*s.Ports)[port])
		}
	}
	return all
}

// Hashed tells whether one user's requests, or one caller's connections, always go to one endpoint.
func (s Settings) Hashed(http bool) bool {
	return s.Balance != nil && (http && s.Balance.Route != nil || !http && s.Balance.Proxy != nil)
}

// Order is the order of localities. Where one user's requests always go to one endpoint and nothing is said of localities, all
// endpoints are in one rank: callers in other zones and clusters would take the user elsewhere (docs/design/routing.md#destinationrule-semantics).
func (s Settings) Order(http bool) *Locality {
	if (s.Locality == nil || s.Locality.Inherited) && s.Hashed(http) && !s.Balance.KeepsLocality {
		if s.Global { // a cluster.local name leaves its cluster only to fail over
			return &Locality{Origin: s.Balance.Origin, SpreadZones: true, Failover: cmp.Or(s.Locality, &Locality{}).Failover}
		}
		return &Locality{Origin: s.Balance.Origin, Disabled: true}
	}
	return s.Locality
}

// Over gives these settings, and those of below where nothing is said.
func (s Settings) Over(below Settings) Settings {
	if s.Pool == nil {
		s.Pool = below.Pool
	}
	if s.Ejection == nil {
		s.Ejection = below.Ejection
	}
	if s.Balance == nil {
		s.Balance = below.Balance
	}
	if s.Locality == nil {
		s.Locality = below.Locality
	}
	if s.TLS == nil {
		s.TLS = below.TLS
	}
	if s.Header == nil {
		s.Header = below.Header
	}
	if s.Tunnel == nil {
		s.Tunnel = below.Tunnel
	}
	return s
}

// Empty tells whether nothing is said at all.
func (s Settings) Empty() bool { return s == Settings{} }

// Part is one part of a policy: fields of a Cluster, for ports whose requests are routed one by one and for the others.
type Part struct {
	Origin
	HTTP, TCP Fragment
	// Route are fields of the RouteAction that leads there, Proxy those of the TcpProxy.
	Route, Proxy Fragment
	// Speech is of a pool.
	Speech Speech
	// Idle is a pool's idle timeout for HTTP connections; 0 if it sets none.
	Idle time.Duration
	// Fast is the same pool under [resilience.Fast].
	Fast *Part
	// KeepsLocality is set if hashing applies within the nearest locality, instead of across all.
	KeepsLocality bool
	// OwnKeepalive is set for a pool that overrides [Protocols.TCPKeepalive].
	OwnKeepalive bool `json:",omitempty"`
}

// Same tells whether two parts say the same, wherever they were written.
func (p *Part) Same(o *Part) bool {
	if p == nil || o == nil {
		return p == o
	}
	return bytes.Equal(p.HTTP, o.HTTP) && bytes.Equal(p.TCP, o.TCP) && bytes.Equal(p.Route, o.Route) && bytes.Equal(p.Proxy, o.Proxy) && p.Fast.Same(o.Fast) &&
		p.OwnKeepalive == o.OwnKeepalive
}
