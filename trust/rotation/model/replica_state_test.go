package model

import (
	"fmt"

	"isthmus.dev/isthmus/trust/rotation"
)

// The replica model looks inside one cluster. The federation model takes for granted that a control plane knows every
// certificate that it has issued; with replicas, the leader learns of them late or never.
//
// A gate must hold for each proxy, and proxies do not affect each other. One pod therefore stands for all: it can be
// created and deleted at any time. Handshakes in progress are left to the federation model.
//
// Time appears only as an order of events: before a silence period (35 s) ends, a lost replica's lease (30 s) expires and
// the other replicas report which proxies they have, with which certificates. Any other step may be delayed for ever,
// which covers frozen processes and a store that does not respond.
//
// The invariants:
//
//	R1 the proxy's certificate is under a root that is still trusted
//	R2 the proxy accepts the certificates that are issued now
//	L2 the rotation can end, even if no lost follower ever reaches the leader again

// maxReplicas is how many replicas a state has room for. The leader is replica 0.
const maxReplicas = 3

// nowhere is in place of a replica for a proxy that is not connected.
const nowhere = -1

// version is the trust that a replica serves: the roots, and the root and epoch of the certificates that it issues.
type version struct {
	roots  roots
	issuer root
	epoch  uint8
}

// link is the state of a follower's connection to the leader.
type link uint8

const (
	down link = iota
	up
	broken // nothing arrives, and the leader has not noticed yet
)

// replica is a control-plane process. A deposed leader that runs on is a follower whose link is down.
type replica struct {
	serving bool // false: dead or cut off
	trust   version
	// leased: within the last 30 s it has had the trust of the leader that the store names.
	leased bool
	link   link
	// acked: the leader has its acknowledgement of the current trust.
	acked bool
	// unsent: it issued the proxy's certificate, which has not reached the leader yet.
	unsent bool
}

// pod is a workload and its proxy.
type pod struct {
	registered bool
	certified  bool    // it has an unexpired certificate
	has        version // the roots that Envoy trusts, and the origin of its certificate
	at         int8    // the replica that it is connected to
	// unleased: its certificate was renewed by a replica without a lease.
	unleased bool
}

// status is what the leader last heard from the proxy's agent.
type status struct {
	via     int8 // nowhere: the proxy counts as disconnected
	has     version
	current bool // it names the certificate that the proxy has now
	known   bool // the ledger has the certificate that it names
}

// replicaState is all of the replica model. It is comparable.
type replicaState struct {
	order    orderID
	begun    bool
	replicas [maxReplicas]replica
	pod      pod

	// The leader's memory.
	status   status
	listed   bool // the ledger has an unexpired certificate of the proxy
	recorded bool // and that is the one in use
	silence  bool // a silence period is running
	doubt    bool // the proxy may have a certificate that is not in the ledger
}

// replicaFaults each remove one rule.
type replicaFaults struct {
	ignoresLag       bool // a connected follower need not acknowledge the current trust
	ackOvertakes     bool // its acknowledgement may arrive before its certificates
	ackBeforeUse     bool // it acknowledges, and then still issues on the old basis
	goodbyeOvertakes bool // its goodbye may arrive before its certificates
	noSilence        bool // a broken link starts no silence period
	replacesLink     bool // nor does a link that a restarted follower replaces
	noFirstSilence   bool // nor does a change of leader
	noDoubt          bool // a silence period leaves no workload in doubt
	earlyDoubt       bool // the workloads in doubt are chosen when the period starts
	keepsStatus      bool // the proxies of a silent replica still count as connected
	noLease          bool // a replica issues first certificates until it notices that it is cut off
	leaseBeforeTrust bool // a new link renews the lease before the current trust has arrived
	goesBack         bool // a replica accepts a proxy whose certificate is of a later epoch than its own
	noCutOff         bool // a follower without a leader keeps its proxies
	// outlasts removes an assumption: that a proxy reaches a replica with a leader before the last certificate expires
	// that the leader expects it to have.
	outlasts bool
}

// replicaWorld is what a search of the replica model may do.
type replicaWorld struct {
	world
	replicas int
	replicaFaults
}

func (w *replicaWorld) version(id orderID) version {
	o := &w.orders[id]
	return version{roots: o.roots, issuer: o.signer, epoch: uint8(o.Epoch)}
}

// report is the leader's count of its proxies, as controlplane/proxies makes it.
func (w *replicaWorld) report(s *replicaState) *rotation.Report {
	goal := w.version(s.order)
	r := &rotation.Report{Signer: idOf(goal.issuer), Epoch: uint64(goal.epoch)}
	p := &r.Proxies
	if s.listed || s.doubt {
		p.Total++
		switch {
		case s.status.via == nowhere:
			p.Away++
		default:
			if s.status.has.roots == goal.roots {
				p.Acked++
			}
			if s.status.known && s.status.has.epoch == goal.epoch {
				p.Reissued++
			}
			p.Drained = min(p.Acked, p.Reissued)
		}
	}
	if s.silence {
		p.Total++
	}
	for _, f := range s.replicas[1:] {
		if f.link != down && !f.acked && !w.ignoresLag {
			p.Total++
		}
	}
	return r
}

// open asks trust/rotation whether the present phase may end.
func (w *replicaWorld) open(s *replicaState) bool {
	return w.orders[s.order].Gate(start, []rotation.Member{{Name: names[0], Connected: true, Report: w.report(s)}}, start).Open
}

// violated returns the invariant that does not hold, or "".
func (w *replicaWorld) violated(s *replicaState) string {
	o, p := &w.orders[s.order], s.pod
	shown := plain(o.signer)
	if o.bridged && o.signer == o.to {
		shown = bridged(o.to, o.from)
	}
	switch {
	case !p.certified:
	case !o.roots.has(p.has.issuer):
		return fmt.Sprintf("R1: the proxy has a certificate under root %s, which is no longer trusted", p.has.issuer)
	case !shown.passes(p.has.roots):
		return fmt.Sprintf("R2: the proxy rejects certificates under root %s", o.signer)
	}
	return ""
}
