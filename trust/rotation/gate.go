package rotation

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// MaxLaggards is how many proxies the report of another cluster names.
const MaxLaggards = 20

// backWithin is how long a forced rotation waits for the next key of a cluster that was connected just now: without one it has to
// join again. All are away for a moment when the authority's control plane starts anew.
const backWithin = 20 * time.Second

// grace is how long a phase waits at least for who is connected, though the deadline has passed: else all phases that are
// left would end at once, and everybody would be cut off. 200 proxies take 20 s to follow.
const grace = time.Minute

// Reason says why somebody is waited for. The values are stable.
type Reason string

// The reasons.
const (
	Absent       Reason = "absent"        // not connected, and a certificate may be in use
	Behind       Reason = "behind"        // a cluster that has not followed the present document
	NotAcked     Reason = "not-acked"     // Envoy has not acknowledged the roots
	Nack         Reason = "nack"          // Envoy refused them, or its certificate
	Draining     Reason = "draining"      // handshakes that began before may not have ended
	OldLeaf      Reason = "old-leaf"      // its certificate is by the root that is to go
	OldCatalogue Reason = "old-catalogue" // a member has not taken the catalogue that the new root vouches for
	Client       Reason = "client"        // an application's own client, or a link, which cannot acknowledge
	Recovery     Reason = "recovery"      // the authority, whose new root could not be brought back if it were lost
)

// Laggard is a proxy that is behind.
type Laggard struct {
	Proxy   string // NAMESPACE/INSTANCE
	Reason  Reason
	Message string
	Until   time.Time // when its last certificate ends; zero: not known
}

// Proxies is how far the proxies of a cluster are with the roots of its present document. Drained <= Acked <= Total-Away, and
// so for Reissued: of who is away nobody knows what it has.
type Proxies struct {
	// Total are those that hold an unexpired certificate.
	Total int
	// Acked: their Envoys verify by exactly these roots. Reissued: they show a certificate of the present epoch. Drained:
	// both, for longer than a handshake may take.
	Acked, Reissued, Drained int
	// Nacked: their Envoys refused either. Away: not connected.
	Nacked, Away int
	// Laggards are those that are not drained; of another cluster MaxLaggards at most, those first that time alone does not help.
	Laggards []Laggard
	// Outdated are those whose Envoys may still verify by the members of an earlier document; of another cluster MaxLaggards at
	// most. To them who was evicted since is a member. No gate waits for them.
	Outdated []string
	// LastLeafEnds is when the last certificate ends that may be in use.
	LastLeafEnds time.Time
}

// Report is how far a cluster is. Its control plane shows certificates as well: the drain of a proxy stands for its own, which
// changed before. Without a proxy it reports when its own handshakes have had their time.
type Report struct {
	// Signer and Epoch are those of the certificates that it issues now.
	Signer  mesh.RootID
	Epoch   uint64
	Proxies Proxies
	// CatalogueMissing are the members that have not taken a catalogue signed in this epoch.
	CatalogueMissing []mesh.ClusterName
	WireVersion      uint32
	// NextKey is the SHA-256 of the key that its intermediate gets in a forced rotation; zero: none was made.
	NextKey [32]byte
}

// Member is what the authority knows of a cluster.
type Member struct {
	Name mesh.ClusterName
	// Report is the newest since its stream opened, if it is about the present order; nil: none.
	Report *Report
	// Connected: its stream is open. The authority itself always is.
	Connected bool
	// Heard is when its stream was last open, or when this authority began to listen, if it has not been since: it may have
	// renewed its intermediate then. Zero: not known, and it is waited for until it is evicted.
	Heard time.Time
	// Follows is when a trust domain of others has had the time to see a root that is new here: it is no member, and reports
	// nothing. Zero: it is one.
	Follows time.Time
	// Keyless: a forced rotation has left it without a key that is certified.
	Keyless bool
}

// until is when the last certificate ends that the member can have if it is absent; zero: not known.
func (m Member) until() time.Time {
	if m.Heard.IsZero() {
		return time.Time{}
	}
	return m.Heard.Add(ca.IntermediateLife)
}

// released tells whether nobody waits for an absent member any more.
func (m Member) released(now time.Time) bool { return !m.Heard.IsZero() && now.After(m.until()) }

// Waiting is somebody a gate waits for.
type Waiting struct {
	Cluster mesh.ClusterName
	Laggard // Proxy is empty where the whole cluster is meant
}

// Gate stands at the end of a phase.
type Gate struct {
	// Name: G1 before the new root signs, G2 before the old one goes, G3 before its key is destroyed.
	Name string
	// Open: the phase may end. Where the deadline has opened it, Waiting are those who lose.
	Open    bool
	Waiting []Waiting
	// Late: it is open because of the deadline.
	Late bool
	// Look is when time alone may open it; zero: it does not.
	Look time.Time
}

// Paused tells whether the phase could end and somebody wants to be asked first.
func (o Order) Paused(g Gate) bool {
	phase := o.Phase()
	if phase == Keys {
		phase = Distribute // its last part
	}
	return phase != Idle && g.Open && !o.AsksKeys() && o.Rotation.PauseAfter == phase
}

// Gate tells whether the present phase may end. Since is when the document that began it was made, members are all
// clusters of the document.
//
// Who is absent delays no other root from signing, for the bridge (see the document) lets its certificates pass where
// the new root is not known; it delays the end of the old one, since its certificates may be in use until the last of them
// ends. In an Unbridged rotation it delays both.
func (o Order) Gate(since time.Time, members []Member, now time.Time) Gate {
	r := o.Rotation
	if r == nil {
		return Gate{}
	}
	g := Gate{Name: "G2"}
	switch r.Phase {
	case Distribute, Keys:
		g.Name = "G1"
	case Retire:
		g.Name = "G3"
	}
	if r.Phase == Soak || r.Phase == Canary {
		g.Look = since.Add(r.Soak)
	}
	connected := make(map[mesh.ClusterName]bool, len(members))
	for _, m := range members {
		connected[m.Name] = connected[m.Name] || m.Connected
	}
	released := func(c mesh.ClusterName) bool { return !connected[c] } // who is absent is waited for as such
	for _, m := range members {
		if !m.Follows.IsZero() {
			// The bridge helps those who have not seen the new root, as long as the old one is there.
			if (r.Phase == Soak || o.needsAll()) && now.Before(m.Follows) {
				g.wait(m.Name, Laggard{Reason: Client, Until: m.Follows, Message: "a linked trust domain, which polls for new root CAs periodically"})
				if m.Follows.After(g.Look) {
					g.Look = m.Follows
				}
			}
			continue
		}
		if (o.ends() || o.needsAll()) && !m.Connected && !m.released(now) {
			until := m.until()
			g.wait(m.Name, Laggard{Reason: Absent, Until: until, Message: "unreachable; the rotation waits until the cluster's certificates expire, the cluster is evicted, or the deadline passes"})
			if until.After(g.Look) {
				g.Look = until.Add(1)
			}
		}
	}
	for _, m := range members {
		if m.Connected {
			o.judge(&g, m, released)
		}
	}
	g.Open = len(g.Waiting) == 0 && !now.Before(g.Look)
	if !g.Open && !r.Deadline.IsZero() {
		end := r.Deadline
		if most := since.Add(grace); most.After(end) && slices.ContainsFunc(g.Waiting, func(w Waiting) bool { return w.Reason != Absent }) {
			end = most
		}
		g.Late = !now.Before(end)
		g.Open = g.Late
		if !g.Look.After(now) || end.Before(g.Look) {
			g.Look = end
		}
	}
	if o.AsksKeys() {
		g.waitForKeys(members, now)
	}
	slices.SortStableFunc(g.Waiting, func(a, b Waiting) int { return cmp.Compare(a.Cluster, b.Cluster) })
	return g
}

// Unkept is g where the key of the new root is not kept as it has to be. It does not open then, whatever the deadline: once the
// root signs, losing the authority would be losing the federation.
func (g Gate) Unkept(authority mesh.ClusterName, why string) Gate {
	g.Open, g.Late, g.Look, g.Waiting = false, false, time.Time{}, slices.Clone(g.Waiting)
	g.wait(authority, Laggard{Reason: Recovery, Message: why})
	return g
}

// waitForKeys keeps g closed for those who may be back in a moment, whatever the deadline.
func (g *Gate) waitForKeys(members []Member, now time.Time) {
	for _, m := range members {
		if back := m.Heard.Add(backWithin); !m.Connected && now.Before(back) {
			g.Open, g.Late, g.Look = false, false, back
			g.wait(m.Name, Laggard{Reason: Absent, Message: "became unreachable recently; the cluster must rejoin unless it reports its next intermediate CA key before the rotation stops waiting", Until: back})
		}
	}
}

// ends tells whether a root ceases to be trusted after the present phase.
func (o Order) ends() bool { return o.Phase() == Switch || o.Phase() == Soak || o.Phase() == Rollback }

// needsAll reports whether those who are offline must trust the new root too before the present phase ends.
func (o Order) needsAll() bool { return o.Unbridged && o.Unsigned() }

// judge adds what a connected cluster is waited for.
func (o Order) judge(g *Gate, m Member, released func(mesh.ClusterName) bool) {
	root, epoch := o.Issuer(m.Name)
	if m.Keyless {
		g.wait(m.Name, Laggard{Reason: Behind, Message: fmt.Sprintf("was offline while intermediate CA keys were replaced, and must rejoin: isthmus cluster token create %s --rejoin", m.Name)})
		return
	}
	if m.Report == nil {
		g.wait(m.Name, Laggard{Reason: Behind, Message: "has not acknowledged the current federation document yet"})
		return
	}
	if m.Report.Signer != root || m.Report.Epoch != epoch {
		g.wait(m.Name, Laggard{Reason: Behind, Message: fmt.Sprintf("still issues certificates under root CA %s instead of %s", m.Report.Signer, root)})
		return
	}
	if o.AsksKeys() { // what Envoys have is for the phase of the keys to wait for
		if m.Report.NextKey == [32]byte{} {
			g.wait(m.Name, Laggard{Reason: Behind, Message: "has not created its next intermediate CA key yet"})
		}
		return
	}
	p := m.Report.Proxies
	missing := p.Total - p.Drained
	switch o.Phase() {
	case Distribute, Keys, Canary:
		if !o.needsAll() {
			missing -= p.Away
		}
	case Switch: // the drain goes on while it soaks
		missing = p.Total - min(p.Acked, p.Reissued)
	case Retire:
		missing = p.Total - p.Away - p.Acked
	}
	if missing > 0 {
		named := 0
		for _, l := range p.Laggards {
			if o.counts(l) {
				g.wait(m.Name, l)
				named++
			}
		}
		if named < missing {
			g.wait(m.Name, Laggard{Reason: NotAcked, Message: fmt.Sprintf("%d more proxies", missing-named)})
		}
	}
	if !o.ends() {
		return
	}
	listed := 0
	for _, c := range m.Report.CatalogueMissing {
		if released(c) {
			continue
		}
		if listed++; listed > maxOldCatalogues {
			g.wait(m.Name, Laggard{Reason: OldCatalogue, Message: "more clusters have not accepted this cluster's latest catalogue"})
			return
		}
		g.wait(m.Name, Laggard{Reason: OldCatalogue, Message: fmt.Sprintf("cluster %q has not accepted this cluster's latest catalogue", c)})
	}
}

// maxOldCatalogues is how many clusters a gate names as lacking one member's catalogue. Just after the switch, every member
// of a large federation reports nearly all others.
const maxOldCatalogues = 10

// counts tells whether the present phase waits for a laggard of that kind.
func (o Order) counts(l Laggard) bool {
	switch l.Reason {
	case Absent:
		return o.ends() || o.needsAll()
	case Draining:
		return o.Phase() != Switch && o.Phase() != Retire
	}
	return true
}

func (g *Gate) wait(c mesh.ClusterName, l Laggard) {
	g.Waiting = append(g.Waiting, Waiting{Cluster: c, Laggard: l})
}
