package roster

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/federation/document"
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
	chain := r.chain.Load()
	if chain == nil {
		return nil
	}
	var times []time.Time
	var before *document.Member
	for _, d := range *chain {
		now, ok := d.Member(c)
		if !ok {
			before = nil
			continue
		}
		if before != nil && before.IntermediateKey == now.IntermediateKey && !slices.Equal(before.Gateways, now.Gateways) {
			times = append(times, d.Issued)
		}
		before = now
	}
	return times
}
