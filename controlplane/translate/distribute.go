package translate

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// distributed are the endpoints in the places that share a caller's requests, in one rank. Zones and clusters that are in one of these
// places have parts of its share as their endpoints have weight.
func distributed(all []candidate, to []rule.Share) []candidate {
	const percent = 10_000 // so that parts of a small share are whole numbers
	type group struct {
		at mesh.Locality
		in mesh.ClusterName
	}
	var out []candidate
	for _, place := range to {
		weights, sum := map[group]uint64{}, uint64(0)
		for _, c := range all {
			if place.Has(c.locality) {
				w := uint64(c.endpoint.GetLoadBalancingWeight().GetValue())
				weights[group{c.locality, c.cluster}] += w
				sum += w
			}
		}
		for _, c := range all {
			if place.Has(c.locality) {
				c.rank, c.share = rank{lost: c.rank.lost, denies: c.rank.denies, drained: c.rank.drained, fallback: c.fallback}, uint32(max(1, uint64(place.Percent)*percent*weights[group{c.locality, c.cluster}]/sum))
				out = append(out, c)
			}
		}
	}
	return out
}
