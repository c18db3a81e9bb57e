package stat

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Part is a part of somebody's calls, as configuration has it.
type Part struct {
	Cluster mesh.ClusterName // empty: nobody answers them
	// Host is the one that routes send them to. It separates Services whose pods have one workload name, as in an Argo Rollout.
	Host mesh.Host
	// Workloads answer them; nil: not known.
	Workloads []traffic.Party
}

// backend is one cluster's part of a host.
type backend struct {
	cluster mesh.ClusterName
	host    mesh.Host
}

// Measured gives how large each part of the calls really was that a workload has made to a host and
// that routes took, 0 to 1; nil where nothing was called, or the
// part cannot be told from others: of its cluster's workloads only those are known that answer.
func Measured(w telemetry.Window, source traffic.Party, host mesh.Host, routes []string, parts []Part) []*float64 {
	var all uint64
	clusters, workloads := map[mesh.ClusterName]uint64{}, map[end]uint64{}
	backends, routed := map[backend]uint64{}, false // agents of earlier releases report no backend
	for r := range w.Rows() {
		if r.Reporter != traffic.Source || endOf(&r.Source) != endOf(&source) || r.Service != host {
			continue
		}
		if r.Protocol.IsHTTP() && !slices.Contains(routes, r.Route) {
			continue
		}
		n := r.Ended() + r.Open
		all += n
		clusters[r.Destination.Cluster] += n
		workloads[endOf(&r.Destination)] += n
		backends[backend{r.Destination.Cluster, cmp.Or(r.Backend, r.Service)}] += n
		routed = routed || r.Backend != ""
	}
	out := make([]*float64, len(parts))
	for i, p := range parts {
		n, alone := clusters[p.Cluster], true
		for j, o := range parts {
			alone = alone && (i == j || o.Cluster != p.Cluster)
		}
		if !alone {
			n, alone = 0, p.Workloads != nil
			for _, of := range p.Workloads {
				n += workloads[endOf(&of)]
				for j, o := range parts {
					alone = alone && (i == j || o.Cluster != p.Cluster || o.Workloads != nil && !slices.Contains(o.Workloads, of))
				}
			}
		}
		if !alone && routed {
			n, alone = backends[backend{p.Cluster, p.Host}], true
			for j, o := range parts {
				alone = alone && (i == j || o.Cluster != p.Cluster || o.Host != p.Host)
			}
		}
		if alone && all > 0 {
			out[i] = new(float64(n) / float64(all))
		}
	}
	return out
}
