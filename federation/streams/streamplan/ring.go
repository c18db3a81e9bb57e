package streamplan

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// maxWalk is how many members in one direction of a ring are dialled at most, while the nearer ones are down.
const maxWalk = 4

// nearest returns the members of a walk that are dialled without being known to respond.
func nearest(walk []mesh.ClusterName) []mesh.ClusterName { return walk[:min(maxWalk, len(walk))] }

// walks returns the other members in both directions of each ring, nearest first. A ring orders the members by a hash
// of their names, so a join changes the neighbours of only those next to it, and two neighbours choose each other.
func walks(t *mesh.Trust, rings int) [][]mesh.ClusterName {
	type place struct {
		hash [sha256.Size]byte
		name mesh.ClusterName
	}
	var out [][]mesh.ClusterName
	for ring := range rings {
		at := func(name mesh.ClusterName) place {
			return place{sha256.Sum256(append([]byte{byte(ring)}, name...)), name}
		}
		order := func(a, b place) int { return bytes.Compare(a.hash[:], b.hash[:]) }
		others := make([]place, 0, len(t.Members))
		for i := range t.Members {
			if name := t.Members[i].Name; name != t.Self {
				others = append(others, at(name))
			}
		}
		slices.SortFunc(others, order)
		next, _ := slices.BinarySearchFunc(others, at(t.Self), order)
		var forward, back []mesh.ClusterName
		for step := range len(others) {
			forward = append(forward, others[(next+step)%len(others)].name)
			back = append(back, others[(next-1-step+len(others))%len(others)].name)
		}
		out = append(out, forward, back)
	}
	return out
}
