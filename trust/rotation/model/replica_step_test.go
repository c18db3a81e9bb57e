package model

// Whether a step is one that L2 may rely on.
const (
	certain  = true  // it happens sooner or later, even if no lost follower ever reaches the leader again
	possible = false // a fault, or an operator's action
)

// replicaStep is something that happens to a replica, or to the proxy at a replica.
type replicaStep struct {
	what    string
	replica int
	certain bool
	next    replicaState
}

// replicaSteps are all that can happen in a state.
type replicaSteps struct {
	*replicaWorld
	from replicaState
	all  []replicaStep
	next replicaState // scratch space
}

func (t *replicaSteps) add(certain bool, r int, what string, change func(n *replicaState)) {
	t.next = t.from
	n := &t.next
	change(n)
	if n.status.via != nowhere && n.status.known {
		n.doubt = false
	}
	if *n != t.from {
		t.all = append(t.all, replicaStep{what: what, replica: r, certain: certain, next: *n})
	}
}

func (t *replicaSteps) find() {
	t.rotate()
	t.ofLeader()
	t.ofPod()
	for r := range t.replicas {
		if t.from.replicas[r].serving {
			t.serve(r)
		}
		if r > 0 {
			t.ofLink(r)
			t.ofFollower(r)
		}
	}
}

// rotate is what the operator and the gates do. The leader stores a new order before it uses it.
func (t *replicaSteps) rotate() {
	turn := func(certain bool, a action) {
		next := t.turn(t.from.order, a, 1)
		if !next.ok {
			return
		}
		t.add(certain, 0, told[a], func(n *replicaState) {
			n.order, n.begun = next.order, true
			if v := t.version(n.order); v != n.replicas[0].trust {
				n.replicas[0].trust = v
				for r := range n.replicas {
					n.replicas[r].acked = false
				}
			}
		})
	}
	if !t.from.begun {
		turn(possible, begins)
	}
	if t.open(&t.from) {
		turn(certain, advances)
	}
	turn(possible, aborts)
}

func (t *replicaSteps) ofLeader() {
	s, leased := &t.from, false
	for _, f := range s.replicas[1:] {
		leased = leased || f.leased && f.link == down
	}
	via := s.status.via
	heard := via != nowhere && s.replicas[via].link == up
	left := heard && via != s.pod.at
	if s.silence && !leased && !left && (!heard || s.status.current) {
		t.add(certain, 0, "ends the silence period", func(n *replicaState) {
			n.silence = false
			n.doubt = n.doubt || n.pod.registered && !t.noDoubt && !t.earlyDoubt
		})
	}
	if left {
		t.add(certain, int(via), "reports that the proxy has disconnected", func(n *replicaState) { n.status = status{via: nowhere} })
	}
}

// startSilence has the leader wait for a replica that it does not hear.
func (t *replicaSteps) startSilence(n *replicaState) {
	n.silence = true
	n.doubt = n.doubt || n.pod.registered && t.earlyDoubt
}

// ofPod is what happens to the pod without any replica.
func (t *replicaSteps) ofPod() {
	s := &t.from
	forget := func(n *replicaState, registered bool) {
		n.pod, n.status = pod{registered: registered, at: nowhere}, status{via: nowhere}
		n.listed, n.recorded, n.doubt = false, false, false
		for r := range n.replicas {
			n.replicas[r].unsent = false
		}
	}
	if !s.pod.registered {
		t.add(possible, 0, "sees a new pod", func(n *replicaState) { n.pod.registered = true })
		return
	}
	t.add(possible, 0, "sees the pod deleted", func(n *replicaState) { forget(n, false) })
	if s.pod.at != nowhere {
		t.add(possible, int(s.pod.at), "loses the proxy's connection", func(n *replicaState) { n.pod.at = nowhere })
	} else {
		t.add(possible, 0, "sees all certificates of the proxy expire", func(n *replicaState) { forget(n, true) })
	}
	if !s.recorded && (!s.pod.unleased || t.outlasts) {
		t.add(possible, 0, "sees the last certificate in its ledger expire", func(n *replicaState) { n.listed = false })
	}
	if s.pod.unleased && t.outlasts {
		t.add(possible, 0, "has had the proxy in doubt for a certificate lifetime", func(n *replicaState) { n.doubt = false })
	}
}

// serve is what replica r does for the proxy.
func (t *replicaSteps) serve(r int) {
	p, f := t.from.pod, t.from.replicas[r]
	switch {
	case !p.registered:
	case !p.certified:
		if f.leased || t.noLease {
			t.add(r == 0, r, "issues the proxy's first certificate", func(n *replicaState) {
				n.issue(r)
				n.pod.certified, n.pod.unleased = true, false
			})
		}
	case p.at == nowhere:
		if p.has.epoch <= f.trust.epoch || t.goesBack {
			t.add(r == 0, r, "accepts the proxy", func(n *replicaState) { n.pod.at = int8(r) })
		}
	case int(p.at) == r:
		t.add(certain, r, "sends the proxy its roots", func(n *replicaState) { n.pod.has.roots = f.trust.roots })
		t.add(certain, r, "renews the proxy's certificate", func(n *replicaState) { n.issue(r) })
		if f.link == up {
			t.add(certain, r, "reports the proxy's status", func(n *replicaState) {
				n.status = status{via: p.at, has: p.has, current: true, known: n.recorded}
			})
		}
	}
}

// issue gives the proxy a certificate of replica r. The response includes the roots.
func (s *replicaState) issue(r int) {
	f := &s.replicas[r]
	s.pod.has, s.pod.unleased = f.trust, !f.leased
	s.recorded, s.status.current = false, false
	for other := range s.replicas {
		s.replicas[other].unsent = false // of an earlier certificate: the worst case is that it is lost
	}
	switch {
	case r == 0:
		s.record()
	case f.link == up:
		f.unsent = true
	}
}

// record adds the proxy's certificate to the ledger.
func (s *replicaState) record() {
	s.listed, s.recorded = true, true
	s.status.known = s.status.known || s.status.current
}

// ofLink is what happens on the link of follower r.
func (t *replicaSteps) ofLink(r int) {
	f, current := t.from.replicas[r], t.from.replicas[0].trust
	connect := func(n *replicaState) {
		// It accepts no proxy before it has the leader's state.
		n.replicas[r] = replica{serving: f.serving, trust: f.trust, leased: f.serving && (f.leased || t.leaseBeforeTrust), link: up}
	}
	switch f.link {
	case down:
		t.add(possible, r, "connects to the leader", connect)
	case broken:
		t.add(certain, r, "is missed by the leader", func(n *replicaState) {
			n.replicas[r].link, n.replicas[r].acked = down, false
			if int(n.status.via) == r && !t.keepsStatus {
				n.status = status{via: nowhere}
			}
			if !t.noSilence {
				t.startSilence(n)
			}
		})
		if t.replacesLink {
			t.add(possible, r, "replaces its link", connect)
		}
	case up:
		t.add(certain, r, "takes the current trust", func(n *replicaState) {
			n.replicas[r].serving, n.replicas[r].trust, n.replicas[r].leased = true, current, true
		})
		if f.unsent {
			t.add(certain, r, "reports the certificate", func(n *replicaState) { n.replicas[r].unsent = false; n.record() })
		}
		if (f.trust == current || t.ackBeforeUse) && (!f.unsent || t.ackOvertakes) {
			t.add(certain, r, "acknowledges the current trust", func(n *replicaState) { n.replicas[r].acked = true })
		}
		t.add(possible, r, "loses its link", func(n *replicaState) { n.replicas[r].link, n.replicas[r].unsent = broken, false })
		if !f.unsent || t.goodbyeOvertakes {
			t.add(possible, r, "stops with a goodbye", func(n *replicaState) {
				n.stop(r)
				n.replicas[r] = replica{}
				if int(n.status.via) == r {
					n.status = status{via: nowhere}
				}
			})
		}
	}
}

// ofFollower is what follower r does by itself.
func (t *replicaSteps) ofFollower(r int) {
	f := t.from.replicas[r]
	if f.link != up {
		t.add(possible, r, "is killed", func(n *replicaState) { n.stop(r) })
		t.add(certain, r, "sees its lease expire", func(n *replicaState) { n.replicas[r].leased = false })
		if !f.leased && !t.noCutOff {
			t.add(certain, r, "notices that it is cut off", func(n *replicaState) { n.stop(r) })
		}
	}
	t.add(possible, r, "swaps places with the leader, and starts with its ledger", func(n *replicaState) { t.promote(n, r) })
	t.add(possible, r, "swaps places with the leader, and starts with a stale ledger", func(n *replicaState) {
		t.promote(n, r)
		n.listed, n.recorded = false, false
	})
}

// stop ends what replica r does for proxies. The leader does not know that yet.
func (s *replicaState) stop(r int) {
	s.replicas[r] = replica{link: s.replicas[r].link, acked: s.replicas[r].acked}
	if int(s.pod.at) == r {
		s.pod.at = nowhere
	}
}

// promote makes follower r the leader. The previous leader runs on until it is killed or cut off.
func (t *replicaSteps) promote(n *replicaState, r int) {
	n.replicas[r] = n.replicas[0] // the new leader has the same trust, from the store
	for f := 1; f < t.replicas; f++ {
		n.replicas[f].link, n.replicas[f].acked, n.replicas[f].unsent = down, false, false
	}
	switch int(n.pod.at) {
	case 0:
		n.pod.at = int8(r)
	case r:
		n.pod.at = 0
	}
	n.status, n.silence, n.doubt = status{via: nowhere}, false, false
	if !t.noFirstSilence {
		t.startSilence(n)
	}
}
