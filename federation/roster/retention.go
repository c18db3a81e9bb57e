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

// Moves returns the issue times of the documents that changed a member's gateways, oldest first: the retained ones, and
// the latest of those that were dropped since the start. A rejoin, which also changes the member's key, is not a move.
func (r *Roster) Moves(c mesh.ClusterName) []time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	times := slices.Clone(r.droppedMoves[c])
	for _, e := range r.entries() {
		if slices.Contains(e.moved, c) {
			times = append(times, e.issued)
		}
	}
	return times
}

// maxDroppedMoves is how many moves of one member are remembered beyond the retained documents.
const maxDroppedMoves = 128

// rememberMoves keeps the moves of a document that is being dropped. With few documents retained, a handful of members could
// otherwise erase each other's moves. Callers hold r.mu.
func (r *Roster) rememberMoves(e entry) {
	for _, c := range e.moved {
		if r.droppedMoves == nil {
			r.droppedMoves = map[mesh.ClusterName][]time.Time{}
		}
		times := append(r.droppedMoves[c], e.issued)
		r.droppedMoves[c] = times[max(0, len(times)-maxDroppedMoves):]
	}
}
