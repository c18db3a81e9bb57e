// Package members owns what a control plane knows about the other members of its federation: one [Verdict] for each, the
// connections to them (conn.go), who may call (serve.go), and their clocks (clock.go).
//
// A large federation keeps streams to only some members. No other package reads whether a stream is open or idle.
package members

import (
	"cmp"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/streams/streamplan"
	"isthmus.dev/isthmus/federation/tunnel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
)

// Config configures a Set. All fields are required.
type Config struct {
	// Trust returns the current members, or nil outside a federation.
	Trust   func() *mesh.Trust
	Plan    *streamplan.Plan
	Streams func() []streams.PeerStatus
	Gossip  func() []gossip.Peer
	// Nudge makes the next attempt to connect to a member start at once.
	Nudge func(mesh.ClusterName)
	// Dialer connects directly, and Issuer returns this cluster's intermediate CA.
	Dialer *tunnel.Dialer
	Issuer func() *ca.Issuer
	Log    *slog.Logger
}

// Set is the other members. It is safe for concurrent use.
type Set struct {
	config Config
	index  mesh.MemberIndex
	conns  sync.Map // mesh.ClusterName to grpc.ClientConnInterface
	skews  sync.Map // mesh.ClusterName to skew
}

// New returns a Set.
func New(config Config) *Set { return &Set{config: config} }

// Contact is what this cluster has learnt from a member itself.
type Contact struct {
	// Connected and Idle hide the stream's fields. Each must be read with others, which the methods do.
	Connected, Idle struct{}
	streams.PeerStatus
	// Skewed is set if certificates fail between the two clusters because of their clocks. Ahead then is a lower bound.
	Skewed bool
}

// Responds reports whether the member's stream is open, or none is needed and its last fetch succeeded.
func (c *Contact) Responds() bool {
	return c.PeerStatus.Connected || c.PeerStatus.Idle && c.LastError == ""
}

// Monitored reports whether the member is expected to send heartbeats.
func (c *Contact) Monitored() bool { return !c.PeerStatus.Idle }

// Report says whether a member has reported its federation document.
type Report int

// The results of [Contact.Since].
const (
	Awaited  Report = iota // it may yet report
	Reported               // Contact.Document is current
	Silent                 // the attempt to reach it has failed
	Unasked                // it has no stream, and exchanges documents through its neighbours; see [Set.HoldAll]
)

// Since says whether the member has reported after t.
func (c *Contact) Since(t time.Time) Report {
	switch s := &c.PeerStatus; {
	case s.Connected && s.Told.After(t):
		return Reported
	case s.Idle && s.LastError == "":
		return Unasked
	case s.Idle || !s.Connected && s.Failed.After(t):
		return Silent
	}
	return Awaited
}

// Contacts returns the members by name. It is cheaper than Verdicts.
func (s *Set) Contacts() []Contact {
	all := s.config.Streams()
	out := make([]Contact, len(all))
	for i := range all {
		c := &out[i]
		if c.PeerStatus = all[i]; !all[i].Connected {
			c.Ahead, c.Differs = 0, time.Time{}
		}
		if c.Responds() {
			continue
		}
		c.RoundTrip = 0
		if found, ok := s.skews.Load(c.Cluster); ok && found.(skew).at.After(c.LastSeen) {
			c.Ahead = found.(skew).ahead
			c.Skewed = c.Ahead != 0
		}
	}
	return out
}

// Verdict is the state of a member, as every command, metric and dashboard page shows it. LastSeen gives its age.
type Verdict struct {
	gossip.Peer
	// Reason says why State is not ready.
	Reason  string
	Contact Contact
}

// Verdicts returns the members in the order of the federation document.
func (s *Set) Verdicts() []Verdict {
	peers, contacts := s.config.Gossip(), s.Contacts()
	byName := make(map[mesh.ClusterName]*Contact, len(contacts))
	for i := range contacts {
		byName[contacts[i].Cluster] = &contacts[i]
	}
	out := make([]Verdict, len(peers))
	for i, p := range peers {
		if out[i].Peer = p; byName[p.Name] != nil { // a new member has no contact for a moment
			out[i] = judge(p, byName[p.Name])
		}
	}
	return out
}

// judge combines gossip with this cluster's own experience. A member that only others can reach is suspect.
func judge(p gossip.Peer, c *Contact) Verdict {
	v := Verdict{Peer: p, Contact: *c}
	v.RoundTrip = cmp.Or(p.RoundTrip, c.RoundTrip) // a large federation gossips neither this nor the document
	if c.PeerStatus.Connected {
		v.Said.Seq = cmp.Or(p.Said.Seq, c.Document.Seq)
	}
	switch {
	case c.Skewed:
		v.Reason = "its clock is " + c.Offset()
	case p.State == gossip.Left:
		v.Reason = "its control plane has shut down"
	case c.Unreachable:
		v.Reason = fmt.Sprintf("its gateway is unreachable, and its control plane responds only through %s", c.Via)
	case c.LastError != "":
		v.Reason = c.LastError
	case c.Version.Revision == 0:
		v.Reason = "its catalogue has not arrived yet"
	case p.State != gossip.Ready:
		v.Reason = "no other member has recent news of it"
	}
	if v.Reason != "" && v.State == gossip.Ready {
		v.State = gossip.Suspect
	}
	return v
}

// Gossiped must be called after each change of gossip. It dials the members at once that are back.
func (s *Set) Gossiped() {
	for _, p := range s.config.Gossip() {
		if p.State != gossip.Suspect {
			s.config.Plan.Gossiped(p.Name, p.State == gossip.Ready)
		}
		if p.State == gossip.Ready && !s.config.Plan.Idle(p.Name) {
			s.config.Nudge(p.Name)
		}
	}
}

// Redial ends the pause before the next attempt at each member without a stream.
func (s *Set) Redial() {
	for _, p := range s.config.Streams() {
		if !p.Connected {
			s.config.Nudge(p.Cluster)
		}
	}
}

// Names returns the other members in the order of the federation document.
func (s *Set) Names() (names []mesh.ClusterName) {
	if trust := s.config.Trust(); trust != nil {
		for i := range trust.Members {
			if name := trust.Members[i].Name; name != trust.Self {
				names = append(names, name)
			}
		}
	}
	return names
}
