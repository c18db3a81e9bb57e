// Package model tries everything that can happen to a federation while the root of trust is replaced, one step after
// another, and looks in each state whether somebody is refused.
//
// What may follow, and when, is asked of trust/rotation itself: the orders in the documents are made by Begin, Next and
// Abort, Gate says when a phase ends, Follows what receivers take. Around that stands a small world: control planes that
// hold documents, intermediates and each other's catalogues, a proxy each, links that fail, programs that restart, an
// authority that is lost. So a search proves something of the product's decisions, and that what the world does is enough:
// whoever acts on these decisions has to do no less. The faults are what somebody could leave out; each is found.
//
// The rules, of every state (invariant_test.go):
//
//	I1 what a member shows is taken by every member's verifier, in handshakes under way, too
//	I2 a root leaves only when no certificate of a member under it is in use
//	I3 documents and epochs do not go back
//	I4 a cluster signs under a root that its document has
//	I5 there is one rotation, of two roots
//	I6 who is evicted is trusted by nobody in the end
//	L1 when all are connected and nobody intervenes, a rotation ends with the new root, an aborted one with the old
//
// Not in the world are forced rotations and deadlines, which may cut somebody off: federation/membership tests them with
// real certificates, among all that can happen. An authority that was replaced is taken to be off if it stays away for as
// long as an intermediate lives: it has the keys of the roots, and could go on for ever with certificates of its own making.
//
// The usual tests have two clusters: 809,353 states, some ten seconds of one core. Three (2,437,708 states, two minutes), and a
// second rotation after the first, are for whoever changes trust/rotation:
//
//	ISTHMUS_MODEL_CLUSTERS=3 go test ./trust/rotation/model -run TestHolds -count=1 -v -timeout 1h
//	ISTHMUS_MODEL_ROTATIONS=2 go test ./trust/rotation/model -run TestHolds -count=1 -v -timeout 1h
//
// A second model, in replica_*_test.go, has one cluster with two control-plane replicas. For three:
//
//	ISTHMUS_MODEL_REPLICAS=3 go test ./trust/rotation/model -run TestGatesHoldWithReplicas -count=1 -v
//
// The files of the first:
//
//	state_test.go     what there is
//	document_test.go  documents, and their orders as trust/rotation makes them
//	action_test.go    what may happen
//	world_test.go     what comes of it
//	gate_test.go      what clusters report, and what the authority makes of it
//	invariant_test.go what has to hold
//	search_test.go    every state, the nearest first
//	model_test.go     the tests, and the faults
package model

import "math/bits"

// most is how many clusters a state has room for.
const most = 3

// root is one of at most three: 0 is the one the federation was founded with.
type root uint8

// roots is a set of them, a bit each.
type roots uint8

func (r roots) has(x root) bool { return r>>x&1 == 1 }

// chain is a certificate as a verifier sees it: the root above it, and the one from which a bridge leads there, if that is
// sent along. 0 is none.
type chain uint8

func plain(r root) chain         { return chain(r + 1) }
func bridged(r, from root) chain { return chain(r+1) | chain(from+1)<<2 }
func (c chain) root() root       { return root(c&3 - 1) }

// passes tells whether who trusts r takes the chain.
func (c chain) passes(r roots) bool {
	return r.has(c.root()) || c>>2 > 0 && r.has(root(c>>2-1))
}

// clusters is a set of them, a bit each.
type clusters uint8

func (c clusters) has(x int) bool { return c>>x&1 == 1 }

// standing of a cluster in the federation.
type standing uint8

const (
	outside standing = iota
	member
	evicted
	asleep // a member all of whose certificates have ended
)

// presence of a cluster's proxy.
type presence uint8

const (
	gone presence = iota // none has a certificate
	here                 // connected to its control plane
	away                 // not connected; its Envoy goes on with what it has
)

// sight is what a control plane knows of its proxy; a restart forgets it.
type sight uint8

const (
	nothing sight = iota
	acked         // Envoy has acknowledged the anchors and the certificate
	drained       // and for longer than a handshake may take
)

// cluster is one control plane with one proxy.
type cluster struct {
	standing standing
	// doc is the document that the control plane holds, and verifies by; issuer the root above its intermediate.
	doc    docID
	issuer root

	proxy presence
	leaf  chain // what Envoy shows
	// trusts and knows are what Envoy verifies by: the roots, and the members whose hosts are permitted.
	trusts roots
	knows  clusters
	sight  sight
	// forgotten: the ledger does not know the proxy's certificate any more.
	forgotten bool

	// oldLeaves and oldTrusts are what handshakes under way began with: a bit for each chain, and for each set of roots.
	oldLeaves uint16
	oldTrusts uint8

	// catalogues are those that it holds, as the chains that vouch for them, by exporter.
	catalogues [most]chain
	// report is what the authority has heard of it on the present stream.
	report report
}

// report is what the model needs of a rotation.Report.
type report struct {
	here      bool // there is one
	issuer    root
	epoch     uint8
	proxy     presence
	sight     sight
	forgotten bool
	missing   clusters // have not taken its newest catalogue
}

// state is all of the world. It is comparable.
type state struct {
	clusters [most]cluster
	cut      clusters // whose control plane reaches no other one
}

// reach tells whether two control planes can speak with each other.
func (s *state) reach(x, y int) bool { return x == y || !s.cut.has(x) && !s.cut.has(y) }

// forget has the authority lose what clusters have reported.
func (s *state) forget() {
	for x := range s.clusters {
		s.clusters[x].report = report{}
	}
}

// each gives the places of the bits that are set.
func each(set uint16) func(func(int) bool) {
	return func(yield func(int) bool) {
		for ; set != 0; set &= set - 1 {
			if !yield(bits.TrailingZeros16(set)) {
				return
			}
		}
	}
}
