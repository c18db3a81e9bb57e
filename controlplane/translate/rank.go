package translate

import (
	"cmp"
	"math"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/eligibility"
	"isthmus.dev/isthmus/rule/resilience"
	"isthmus.dev/isthmus/xds/xdsname"
)

// rank orders endpoints by preference, field by field. Equal ranks share a priority, whatever their cluster.
//
// A retry can avoid a priority, but not a cluster. If one cluster has most endpoints of the last priority, an extra priority
// therefore holds two slots of each cluster.
type rank struct {
	// Lost and drained clusters are a last resort, and not withdrawn: their endpoints may still serve.
	lost, drained bool
	// denies is set for a cluster that must stay behind a drained one, because its policies may deny the client.
	denies bool
	// fallback is set for the endpoints of a split's other destinations.
	fallback bool
	distance int
	// band orders clusters whose distance says nothing about their round trip.
	band int
	// spare is set for the copies of [withSpares].
	spare bool
}

// Distances of rank.
const (
	sameZone = iota
	sameCluster
	sameRegion
	failoverRegion
	elsewhere
)

// unmeasured is the band of a cluster whose round trip is not known.
const unmeasured = math.MaxUint8 + 1

// key is lower for a preferred rank.
func (r rank) key() int {
	return bit(r.lost)<<30 | bit(r.denies)<<29 | bit(r.drained)<<28 | bit(r.fallback)<<27 | r.distance<<10 | r.band<<1 | bit(r.spare)
}

func (r rank) compare(o rank) int { return cmp.Compare(r.key(), o.key()) }

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

func falseFirst(a, b bool) int { return bit(a) - bit(b) }

func (r rank) lastResort() bool { return r.lost || r.denies || r.drained }

// ranking is what decides the order and the weights of the endpoints of one port and subset.
type ranking struct {
	host *Host
	lb   *rule.Locality // nil is the default order
	// hashed is set if a key selects the endpoint.
	hashed bool
	// spill has only the settings that apply to this port.
	spill rule.Spill
	// verdicts has one for each of the host's exporters. They ignore boundaries, which can depend on the client's zone.
	verdicts []eligibility.Verdict
}

// ranking returns the ranking of a port that requests use, and a destination.
func (h *Host) ranking(rules rule.Effective, p mesh.Port, destination string) ranking {
	said, http := rules.Settings(p.Number, subsetOf(destination), h.Self.Cluster), p.Protocol.IsHTTP()
	requests := h.BalancesRequests(rules, p, subsetOf(destination))
	r := ranking{host: h, lb: said.Order(requests), hashed: said.Hashed(requests)}
	for _, policy := range rules.Own() { // an exporter cannot decide where other clusters send their traffic
		r.spill = r.spill.Over(policy.Spill)
	}
	r.spill = r.spill.Over(h.Localities.Spill)
	// Unless the user prefers spilling, a key stays on its healthy pod. So does what may be a TCP connection: the unready pods of
	// a database are often its standbys, and another cluster has other data.
	if !r.spill.HasThreshold && !r.hashed && http && !p.Detect {
		r.spill.Threshold = rule.DefaultSpillThreshold
	}
	// Open connections are no measure of load.
	r.spill.OnLoad = r.spill.OnLoad && http && !r.hashed && len(h.Exporters) > 1
	if r.spill.OnLoad && r.lb.PrefersZone() { // all zones fill up before requests leave the cluster
		spread := *cmp.Or(r.lb, &rule.Locality{})
		spread.SpreadZones = true
		r.lb = &spread
	}
	r.verdicts = r.judge(Destination{h, p, destination, rules}, nil)
	return r
}

// rankOf ranks an endpoint in zone, for a client in zone from. exporter is an index of the host's exporters.
func (r ranking) rankOf(exporter int, zone, from string) rank {
	out, v := r.distanceOf(&r.host.Exporters[exporter], zone, from), &r.verdicts[exporter]
	out.lost, out.denies, out.drained = v.Lost, v.MayDeny, v.Drained
	return out
}

// tiers groups the indexes of the host's exporters by rank, and sorts each group by name.
func (r ranking) tiers(selected selector) (out [][]int) {
	all := r.host.Exporters
	indexes, keys := make([]int, len(all)), make([]int, len(all))
	for i := range all {
		at := r.rankOf(i, "", "")
		at.fallback = selected.onlyFallback(&all[i])
		indexes[i], keys[i] = i, at.key()
	}
	slices.SortFunc(indexes, func(a, b int) int { return cmp.Or(keys[a]-keys[b], cmp.Compare(all[a].Cluster, all[b].Cluster)) })
	for n, i := range indexes {
		if n == 0 || keys[i] != keys[indexes[n-1]] {
			out = append(out, nil)
		}
		out[len(out)-1] = append(out[len(out)-1], i)
	}
	return out
}

// distanceOf returns the fields of a rank that depend only on locations.
func (r ranking) distanceOf(e *Exporter, zone, from string) (out rank) {
	switch self, lb := &r.host.Self, r.lb; {
	case lb != nil && lb.Disabled:
	case lb != nil && len(lb.Priority) > 0:
		client, server := mesh.Locality{Region: self.Region, Zone: from}, mesh.Locality{Region: e.Region, Zone: zone}
		out.distance = lb.Behind(self.Cluster, client, e.Cluster, server)
	case e.Cluster == self.Cluster && zone == from && zone != "" && lb.PrefersZone():
		out.distance = sameZone
	case e.Cluster == self.Cluster:
		out.distance = sameCluster
	case e.Region != "" && e.Region == self.Region:
		out.distance = sameRegion
	case e.Region != "" && lb != nil && lb.Failover[self.Region] == e.Region:
		out.distance = failoverRegion
	case e.Region == self.Region: // neither has a region
		out.distance, out.band = sameRegion, cmp.Or(int(e.LatencyBand), unmeasured)
	default:
		out.distance, out.band = elsewhere, cmp.Or(int(e.LatencyBand), unmeasured)
	}
	return out
}

// ranked returns the ready endpoints in the order, and with the weights, that clients in a zone use.
// Every decision on where a destination's traffic goes is made here.
func (r ranking) ranked(all []candidate, zone string) []candidate {
	out := slices.Clone(all)
	for i := range out {
		c := &out[i]
		c.rank = r.rankOf(c.exporter, c.locality.Zone, zone)
		c.rank.fallback = c.fallback
	}
	if to := r.lb.Shares(mesh.Locality{Region: r.host.Self.Region, Zone: zone}); to != nil {
		// A mesh-wide distribution also covers hosts that have no endpoint in its localities. They keep the default order.
		failedThere := func(c candidate) bool {
			return c.failed > 0 && slices.ContainsFunc(to, func(s rule.Share) bool { return s.Has(c.locality) })
		}
		shared := distributed(onlyReady(slices.Clone(out)), to)
		if len(shared) > 0 || !r.lb.Inherited || slices.ContainsFunc(out, failedThere) {
			order(shared)
			return shared
		}
	}
	order(out)
	out, spilled := r.spillOver(out)
	out = onlyReady(out)
	if spilled {
		order(out)
	}
	if r.hashed {
		return out
	}
	for _, priority := range priorities(out) {
		interleave(priority)
	}
	return withSpares(out)
}

func onlyReady(all []candidate) []candidate {
	return slices.DeleteFunc(all, func(c candidate) bool { return c.ready == 0 })
}

// order sorts candidates by rank, and then by locality.
func order(all []candidate) {
	slices.SortStableFunc(all, func(a, b candidate) int {
		return cmp.Or(a.rank.compare(b.rank), cmp.Compare(a.cluster, b.cluster),
			cmp.Compare(a.locality.Region, b.locality.Region), cmp.Compare(a.locality.Zone, b.locality.Zone))
	})
}

// priorities cuts ordered candidates where their rank changes. The results share the memory of all.
func priorities(all []candidate) [][]candidate {
	var out [][]candidate
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].rank == all[0].rank {
			n++
		}
		out, all = append(out, all[:n]), all[n:]
	}
	return out
}

// interleave spreads each cluster's endpoints evenly over a priority. Round robin follows this order, so the attempts of
// a request would otherwise all go to the many endpoints of one dead cluster.
func interleave(priority []candidate) {
	if priority[0].cluster == priority[len(priority)-1].cluster {
		return
	}
	count, seen := map[mesh.ClusterName]float64{}, map[mesh.ClusterName]float64{}
	for i := range priority {
		count[priority[i].cluster]++
	}
	for i := range priority {
		c := &priority[i]
		c.position = (seen[c.cluster] + 0.5) / count[c.cluster]
		seen[c.cluster]++
	}
	slices.SortStableFunc(priority, func(a, b candidate) int { return cmp.Compare(a.position, b.position) })
}

// withSpares adds a priority with two slots of each cluster of the last one, if a single cluster has most of that one's endpoints.
// A retry cannot avoid a cluster, only a priority. Without one to move to, it could spend all its attempts on the dead cluster.
func withSpares(ranked []candidate) []candidate {
	end := slices.IndexFunc(ranked, func(c candidate) bool { return c.rank.lastResort() })
	if end < 0 {
		end = len(ranked)
	}
	if end == 0 {
		return ranked
	}
	all := priorities(ranked[:end])
	last, count, most := all[len(all)-1], map[mesh.ClusterName]int{}, 0
	var spares []candidate
	for _, c := range last {
		count[c.cluster]++
		most = max(most, count[c.cluster])
		if count[c.cluster] <= 2 && c.from.Local == nil {
			c.rank.spare, c.weight = true, 1
			spares = append(spares, c)
		}
	}
	if len(count) < 2 || most <= resilience.LocalFailures || 2*most < len(last) {
		return ranked
	}
	for i := range spares {
		spares[i].copySlot(xdsname.CopyMark + xdsname.CopyMark) // a nearer priority may have borrowed the slot too
	}
	return slices.Insert(ranked, end, spares...)
}
