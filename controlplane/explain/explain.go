// Package explain says what becomes of one call: an evaluator of the configuration that proxies are given, without a proxy.
//
// It is pure. What it reads are the Envoy resources that package translate made (a [build.Plan]), step by step as Envoy
// does: name, listener, route, cluster, endpoint, gateway, peer, and at a server of this cluster its own inbound side. So it
// cannot disagree with what is served. The world's snapshot only gives names to addresses, and tells which endpoints were
// left out and why. What the resources do not say, which object decided and which others did not, is asked of the linker
// (rules.go): resources are in the order in which it links.
//
// The files, one a step: outside.go (how callers from outside get in), resolve.go (who calls, what address), listener.go, route.go, match.go and action.go, balance.go (shares of
// endpoints), endpoint.go (whom an endpoint is), peer.go (gateway, identity), inbound.go and rbac.go (may it), which check.go asks alone. change.go
// is what may be asked with "if", whatif.go and weight.go what would be,
// sample.go finds a call for a route. Whatever of Envoy it does not know is an error and
// never a guess.
package explain

import (
	"net/netip"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/clientname"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds"
)

// Call is the question.
type Call struct {
	// From is the client, see [clientname.Parse]. Of several instances, the first by name is meant.
	From string
	// Enters makes a From that names a gateway mean an external client of that gateway.
	Enters bool
	// Namespace of From where that has none.
	Namespace string
	// Account that calls instead of the instance's own; empty: its own.
	Account string
	// Host as the program asks for it: a name of any length that its DNS knows, or a virtual address.
	Host string
	Port uint32 // 0: the host's only port, or 80
	// Path begins with "/" and may have a query; empty is "/". Method empty is GET. Headers have lower-case names.
	Path, Method string
	Headers      []Header
	// RoutingOnly skips the policies of gateways and servers. The JWT counts as verified.
	RoutingOnly bool
	// ServerName is the SNI of a client that encrypts the connection itself; empty: none.
	ServerName string
	// Claims are those of a token that it brings along, rightly signed; nil: none.
	Claims map[string]any
	dryRun bool // see [caller]
}

// Header is one line.
type Header struct{ Name, Value string }

// Mesh is what a question is asked of.
type Mesh struct {
	Snapshot *world.Snapshot
	// Plan is what was made of Snapshot, complete.
	Plan build.Plan
	// Servers, unless nil, keeps the inbound side of workloads from one question to the next. They must then not run concurrently.
	Servers map[mesh.WorkloadName]build.Own
}

// Verdict is what becomes of a call.
type Verdict string

// The verdicts. A call that some of the clusters it may go to would refuse, and others not, is forwarded.
const (
	Forwarded Verdict = "forwarded"
	Refused   Verdict = "refused"  // by the server's sidecar, whatever endpoint is chosen
	NoRoute   Verdict = "no-route" // nobody is asked: the caller's sidecar answers by itself or ends the connection
)

// Answer is what becomes of the call.
type Answer struct {
	From mesh.WorkloadName
	// Outside is [Call.From] of a caller from outside, who comes by the gateway From; empty: From calls itself.
	Outside string
	// Host is the full name; Port and Path are those that were meant.
	Host    mesh.Host
	Port    uint32
	Path    string
	Verdict Verdict
	Steps   []Step
	// Routes are the rules that may take it, by the names under which proxies count them ([traffic.Series].Route).
	Routes []string
	// Shares of a call that gets past the rule sum to 1. One whose Cluster is empty is what nobody answers.
	Shares []Share
	// Chosen says that the caller has chosen among the workloads, of a headless service: nobody knows beforehand whom the next call is for.
	Chosen bool
}

// Name of a step.
type Name string

// The steps in order. Those from gateway to authorization are there once for each cluster that is asked.
const (
	Identity      Name = "identity"
	Listener      Name = "listener"
	Rule          Name = "rule"
	Destination   Name = "destination"
	Policy        Name = "policy"
	Locality      Name = "locality"
	Gateway       Name = "gateway"
	Peer          Name = "peer"
	Authorization Name = "authorization"
)

// Step is one decision.
type Step struct {
	Step Name
	// Decision is what was decided, Reason by what; both for people.
	Decision, Reason string
	Origin           Origin
	Rejected         []Rejected
}

// Share is the part of the calls that a zone of a cluster gets, of one destination.
type Share struct {
	Cluster mesh.ClusterName
	Zone    string // empty: unknown
	Subset  string // empty: the whole host
	Host    mesh.Host
	// Predicted is 0..1, by configuration and health alone: what a proxy has ejected itself is not known here.
	Predicted float64
	Endpoints []Endpoint
}

// Endpoint is an instance of this cluster, or a slot of another.
type Endpoint struct {
	Name             string
	Healthy          bool
	Weight, Priority uint32
	// Load is the part of the calls that it gets, 0..1.
	Load float64
	// Peer is whom proxies count calls to it for, as far as they are told; the zero value of one that is left out.
	Peer traffic.Party
	// Known is what the caller's Envoy calls it: its cluster there, and its address. Empty of one that is left out.
	Known string
	// Excluded says why the proxy was not told of it; empty: it was.
	Excluded string
	// Idle says why it gets nothing although it could answer; empty: it gets something, or cannot.
	Idle string
}

// question is a call under way.
type question struct {
	Mesh
	call     Call
	caller   *mesh.Workload
	identity string    // SPIFFE ID of the caller
	state    xds.State // what the caller's proxy has
	door     *door     // by which it gets in from outside; then the gateway is the caller. Nil: it is in the mesh
	out      Answer
	silent   map[string][]leftOut // of targets, by their Envoy clusters; see [question.leftOf]
}

// Explain answers a call. An error is one of the question (there is no such workload, no such host), with a hint, or names
// what this package does not know of Envoy.
func Explain(m Mesh, call Call) (*Answer, error) {
	if call.Path == "" {
		call.Path = "/"
	}
	if call.Method == "" {
		call.Method = "GET"
	}
	q := &question{Mesh: m, call: call}
	q.out.Verdict, q.out.Path = NoRoute, call.Path
	if client, _ := clientname.Parse(call.From, call.Namespace); client.Kind == clientname.External { // who reports a bad name
		return q.enterBy(client.Address, nil)
	}
	if err := q.who(); err != nil {
		return nil, err
	}
	if call.Enters && q.caller.Ingress {
		q.out.Steps = nil
		return q.enterBy(netip.Addr{}, q.caller)
	}
	if pods, err := q.headlessPods(); err != nil {
		return nil, err
	} else if len(pods) > 0 {
		return &q.out, q.dial(pods)
	}
	to, err := q.where()
	if err != nil {
		return nil, err
	}
	flow, err := q.listen(to)
	if err != nil || flow == nil {
		return &q.out, err
	}
	return &q.out, q.follow(flow)
}

// follow routes a connection that a listener has accepted.
func (q *question) follow(f *flow) error {
	targets, err := q.route(f)
	if err != nil || len(targets) == 0 {
		return err
	}
	return q.deliver(targets)
}

// deliver shares the call out over the endpoints of its targets and follows it to each cluster.
func (q *question) deliver(targets []target) error {
	var chosen []picked
	for _, t := range targets {
		some, err := q.balance(t)
		if err != nil {
			return err
		}
		chosen = append(chosen, some...)
	}
	q.share(chosen)
	if q.call.RoutingOnly {
		q.out.Verdict = Forwarded
		return nil
	}
	verdict, err := q.peers(chosen)
	q.out.Verdict = verdict
	return err
}

func (q *question) step(name Name, origin Origin, rejected []Rejected, decision, reason string) {
	q.out.Steps = append(q.out.Steps, Step{Step: name, Decision: decision, Reason: reason, Origin: origin, Rejected: rejected})
}
