package translate

import (
	"cmp"
	"math"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds/xdsname"
)

// Spill-over by load is Envoy's weighted least-request balancing, which divides a weight by (active requests + 1)^loadBias.
// The nearest pods weigh loadRatio times as much as the next, so the two get equal shares when a near pod has about 12 times
// as many active requests. A larger ratio leaks less from busy pods that keep up, and queues longer at those that do not.
//
// It needs no load reports, but sees only the client's own requests. Spill-over for failed pods borrows pods from the next priority
// by weight. Envoy's overprovisioning factor would also spill for starting pods, for ejections and across regions.
const (
	loadBias  = 4
	loadRatio = 20_000
)

// capacity counts the pods of a priority. Pods that are starting or terminating are neither ready nor failed.
type capacity struct{ ready, failed, weight float64 }

func capacityOf(priority []candidate) capacity {
	var out capacity
	for i := range priority {
		c := &priority[i]
		out.ready, out.failed, out.weight = out.ready+float64(c.ready), out.failed+float64(c.failed), out.weight+float64(c.weight)
	}
	return out
}

// missing returns how many more ready pods would reach a threshold in percent.
func (c capacity) missing(threshold uint8) float64 {
	return max(0, (c.ready+c.failed)*float64(threshold)/100-c.ready)
}

// loan is a number of pods that a priority lends to the nearest one.
type loan struct {
	from []candidate
	pods float64
}

// spillOver lets the nearest priority that serves borrow pods from the next ones, and reports whether it did. It borrows only
// what is missing, so the share that leaves grows gradually, and no borrowed pod gets more traffic than a near one.
func (r ranking) spillOver(ordered []candidate) ([]candidate, bool) {
	tiers := priorities(ordered)
	at := slices.IndexFunc(tiers, func(t []candidate) bool { return capacityOf(t).ready > 0 })
	if at < 0 || at == len(tiers)-1 {
		return ordered, false
	}
	home, own := tiers[at], capacityOf(tiers[at])
	for _, earlier := range tiers[:at] {
		if inOneCluster(earlier, home) { // the rest of a cluster carries the load of its failed zone
			own.failed += capacityOf(earlier).failed
		}
	}
	if r.spill.HasThreshold {
		own.failed += own.ready * scaleUp(ordered, home)
	}
	loans := r.loans(home, own, tiers[at+1:])
	if len(loans) == 0 {
		return ordered, false
	}
	return append(ordered, lend(home, own, loans)...), true
}

// scaleUp returns the starting pods per ready pod in the clusters of home, if they outnumber the ready ones, and otherwise 0.
// The surge of a rolling update therefore does not count.
func scaleUp(all, home []candidate) float64 {
	near := map[*Exporter]bool{}
	for i := range home {
		near[home[i].from] = true
	}
	var ready, starting float64
	for i := range all {
		if c := &all[i]; near[c.from] {
			ready, starting = ready+float64(c.ready), starting+float64(c.starting)
		}
	}
	if starting <= ready {
		return 0
	}
	return starting / ready
}

// loans returns what home borrows from the priorities after it.
func (r ranking) loans(home []candidate, own capacity, later [][]candidate) []loan {
	var out []loan
	missing := own.missing(r.spill.Threshold)
	if missing == 0 && !r.spill.OnLoad {
		return nil
	}
	for _, next := range later {
		next = r.allowing(next, home)
		has := capacityOf(next)
		if has.ready == 0 {
			continue
		}
		if next[0].rank.lastResort() || !canLend(next, home) {
			break
		}
		pods := 0.0
		if r.spill.HasThreshold || inOneRegion(home, next) { // crossing regions costs money, and may cross a legal border
			pods = min(missing, has.ready)
		}
		if r.spill.OnLoad && len(out) == 0 {
			pods = max(pods, own.ready/loadRatio)
		}
		if pods == 0 {
			break
		}
		out, missing = append(out, loan{next, pods}), missing-pods
		if missing <= 0 || has.missing(r.spill.Threshold) == 0 && !inOneCluster(home, next) {
			break
		}
	}
	return out
}

// canLend reports whether home's Envoy cluster can hold the endpoints of next. A local pod has no copy for another part.
func canLend(next, home []candidate) bool {
	return !slices.ContainsFunc(next, func(c candidate) bool { return c.from.Local != nil && c.part != home[0].part })
}

func inOneCluster(a, b []candidate) bool {
	other := func(c candidate) bool { return c.cluster != a[0].cluster }
	return !slices.ContainsFunc(a, other) && !slices.ContainsFunc(b, other)
}

// inOneRegion is false for two clusters without a region.
func inOneRegion(a, b []candidate) bool {
	other := func(c candidate) bool { return c.locality.Region == "" || c.locality.Region != a[0].locality.Region }
	return inOneCluster(a, b) || !slices.ContainsFunc(a, other) && !slices.ContainsFunc(b, other)
}

// lend gives borrowed endpoints the rank of home, and weighs both in place. It returns the copies of borrowed slots.
// Their originals keep their priority, because a retry cannot find an endpoint of low weight among dead ones of high weight.
// Envoy allows a local pod's address only once, so that moves.
func lend(home []candidate, own capacity, loans []loan) (copies []candidate) {
	perPod := own.weight / own.ready
	factors, total, least := make([]float64, len(loans)), own.weight, 1.0
	for i, l := range loans {
		factors[i] = l.pods * perPod / capacityOf(l.from).weight
		total, least = total+l.pods*perPod, min(least, factors[i])
	}
	// Two digits for the smallest weight, as far as the sum fits Envoy's 32 bits.
	scale := min(math.Pow(10, math.Ceil(math.Log10(100/least))), math.MaxInt32/total)
	weigh := func(c *candidate, factor float64) {
		c.weight = uint32(max(1, math.Round(float64(c.weight)*factor*scale)))
	}
	for i := range home {
		weigh(&home[i], 1)
	}
	for i, l := range loans {
		for k := range l.from {
			c := &l.from[k]
			if c.ready == 0 {
				continue
			}
			if c.from.Local == nil {
				copies = append(copies, *c)
				c = &copies[len(copies)-1]
				c.copySlot(xdsname.CopyMark)
			}
			c.rank, c.part = home[0].rank, home[0].part
			weigh(c, factors[i])
		}
	}
	return copies
}

// copySlot gives a slot an endpoint ID of its own, so that Envoy accepts it in a second priority.
func (c *candidate) copySlot(mark string) {
	c.endpoint = proto.CloneOf(c.endpoint)
	c.endpoint.GetEndpoint().GetAddress().GetEnvoyInternalAddress().EndpointId += mark
}

// mayBorrow reports whether a priority of home can ever hold copies of the slots of other.
func (r ranking) mayBorrow(home, other *Exporter) bool {
	near := home.Region != "" && home.Region == other.Region
	return other.Local == nil && (r.spill.OnLoad || r.spill.Threshold > 0 && (r.spill.HasThreshold || near))
}

// balanceByLoad returns the load balancing for spill-over by load. It replaces that of a rule, which may be nil, but keeps its warmup.
func balanceByLoad(set *rule.Part) *rule.Part {
	was := &clusterv3.Cluster{}
	if set != nil {
		if err := proto.Unmarshal(set.HTTP, was); err != nil {
			panic(err) // package config encoded it
		}
	}
	config := &clusterv3.Cluster_LeastRequestLbConfig{
		ActiveRequestBias: &corev3.RuntimeDouble{DefaultValue: loadBias, RuntimeKey: "isthmus.spill.bias"},
		SlowStartConfig:   cmp.Or(was.GetRoundRobinLbConfig().GetSlowStartConfig(), was.GetLeastRequestLbConfig().GetSlowStartConfig()),
	}
	return &rule.Part{HTTP: rule.Encode(&clusterv3.Cluster{
		LbPolicy: clusterv3.Cluster_LEAST_REQUEST, LbConfig: &clusterv3.Cluster_LeastRequestLbConfig_{LeastRequestLbConfig: config},
	})}
}
