package event

import (
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// Facts are what a control plane knows at one moment. Whatever is the same as a moment before is the same pointer, map or
// slice in both: [Step] does not look at it.
type Facts struct {
	// Now is when the clock was last looked at: a certificate is near its end by it.
	Now time.Time
	// Version is that of this control plane.
	Version string
	// Snapshot is the state; never nil.
	Snapshot *world.Snapshot
	// Proxies are those that are or were connected.
	Proxies immutable.Map[mesh.ProxyID, mesh.Standing]
	// Stops are the recent graceful shutdowns of proxies whose workloads still exist; see [Stops].
	Stops map[mesh.ProxyID]Stop
	// Members are the other clusters of the federation; see [Settle].
	Members []Member
	// LeftOut is what of the services that clusters export is not used as it is, by cluster; this one is among them.
	LeftOut map[mesh.ClusterName][]mesh.Finding
	// Document is the federation's; nil while this cluster is in none.
	Document *document.Sealed
	// IntermediateEnds is when the certificate ends by which this cluster signs; zero: there is none.
	IntermediateEnds time.Time
}

// Member is another cluster.
type Member struct {
	Name   mesh.ClusterName
	Health Health
}

// Health says whether a member answers.
type Health int

// The values of Health.
const (
	Unsure Health = iota // some ways to it say so, and others not
	Up
	Down
	Stopped // it has said goodbye
)

// Settle gives members as they are to be compared: one that nobody is sure of counts as it did before. Now is not changed.
func Settle(before, now []Member) []Member {
	was := make(map[mesh.ClusterName]Health, len(before))
	for _, m := range before {
		was[m.Name] = m.Health
	}
	out := make([]Member, 0, len(now))
	for _, m := range now {
		if m.Health == Unsure {
			m.Health = was[m.Name]
		}
		out = append(out, m)
	}
	return out
}
