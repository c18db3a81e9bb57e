package roster

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
)

// Retained returns how many documents of the current size every member retains at least, including members that store
// them in Kubernetes Secrets: 64 to 1,000.
func (r *Roster) Retained() int {
	d := r.Current()
	if d == nil {
		return keep
	}
	return min(keep, max(leastKept, keptBytes/max(1, proto.Size(d.Wire()))))
}

// Moves returns the issue times of the retained documents that changed a member's gateways, oldest first. A rejoin,
// which also changes the member's key, is not a move.
func (r *Roster) Moves(c mesh.ClusterName) []time.Time {
	var times []time.Time
	for _, e := range r.entries() {
		if slices.Contains(e.moved, c) {
			times = append(times, e.issued)
		}
	}
	return times
}
