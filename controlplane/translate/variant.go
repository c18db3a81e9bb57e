package translate

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// A route normally leads to its backend's Envoy cluster. It gets a variant of that cluster if the called host adds boundaries or
// fallbacks, or if the client's Sidecar omits the backend.
//
// A variant has its own connection pool. Without variants, an exported route could lift the importer's boundary.

// standIn is a port of another host, whose endpoints a backend falls back on in the clusters that lack the backend.
type standIn struct {
	Destination
	// kind tells the variants for one called port apart.
	kind string
	// except are the clusters that do not stand in.
	except []mesh.ClusterName
	// lastResort keeps drains and spill-over away, because the host may not serve the backend's requests.
	lastResort bool
}

// The kinds of a standIn.
const (
	calledService = "called"
	otherName     = "pair" // a Service and its import
)

// destinationOf returns what a resolved target of a route of h leads to.
func destinationOf(h *Host, r *Resolved, rules rule.Effective, find Lookup) Destination {
	if r.Host != h {
		_, rules = find(r.Host.Name)
	}
	number, _, _, _ := ClusterParts(r.Cluster)
	port, _ := r.Host.Port(number)
	return Destination{r.Host, port, strings.Split(r.Cluster, "|")[2], rules}
}

// standInFor returns what one target of a route falls back on, or nil.
func standInFor(h *Host, p mesh.Port, r *Resolved, route []Resolved, rules rule.Effective, find Lookup) *standIn {
	to := r.Host
	if r.Problem != "" || r.Target.Pinned || to.Outside != nil || to.NodeLocal || to.NotGlobal && !to.ClusterSet {
		return nil
	}
	for i := range route {
		other := &route[i]
		if other.Problem != "" || other.Host.Service != to.Service || other.Host.Name == to.Name || other.Target.Subset != r.Target.Subset {
			continue
		}
		own, pair := destinationOf(h, r, rules, find), destinationOf(h, other, rules, find)
		if own.Port.Number == pair.Port.Number && compatible(own.Port, pair.Port) {
			return &standIn{Destination: pair, kind: otherName}
		}
	}
	if _, sibling := h.sibling(to.Name); !sibling || !to.spansClusters() || rules.Traffic == nil {
		return nil
	}
	return calledStandIn(h, p, to, rules, find)
}

// maxExportedVariants limits the product of a service's ports and the destinations of its exported routes, up to which these get
// stand-ins. Each can cost every client an Envoy cluster.
const maxExportedVariants = 128

// calledStandIn returns the called host as the stand-in for another Service of its namespace, or nil.
func calledStandIn(h *Host, p mesh.Port, to *Host, rules rule.Effective, find Lookup) *standIn {
	// In the cluster that wrote the route, and in one with a backend of weight 0, the service selects pods that the route avoids.
	s := &standIn{Destination{h, p, "", rules}, calledService, []mesh.ClusterName{cmp.Or(rules.Producer, h.Self.Cluster)}, true}
	needed, count := slices.ContainsFunc(h.Exporters, func(e Exporter) bool { return to.exporter(e.Cluster) == nil }), 0
	if !needed && p.Protocol.IsHTTP() {
		return s
	}
	names := []mesh.Host{to.Service.LocalHost(), to.Service.ClusterSetHost()}
	for targets, catchAll := range routesOf(rules.Traffic) {
		count += len(targets) * len(h.Ports)
		if count > maxExportedVariants && rules.Producer != "" {
			return nil
		}
		if !slices.ContainsFunc(targets, func(t rule.Target) bool { return slices.Contains(names, t.Host) }) {
			continue
		}
		s.lastResort = s.lastResort && !catchAll
		for _, t := range targets {
			if t.Weight == 0 && h.isItself(&t, rules) {
				s.except = append(s.except, h.servers()...)
			} else if name, ok := h.sibling(t.Host); ok && t.Weight == 0 && name != to.Service {
				if off, _ := find(name.ClusterSetHost()); off != nil {
					s.except = append(s.except, off.servers()...)
				}
			}
		}
	}
	return s
}

// routesOf yields the targets of each route, and whether the route takes all traffic of a port.
func routesOf(t *rule.Traffic) iter.Seq2[[]rule.Target, bool] {
	return func(yield func([]rule.Target, bool) bool) {
		for i := range t.HTTP {
			if !yield(t.HTTP[i].Targets, slices.ContainsFunc(t.HTTP[i].Matches, func(m rule.Match) bool { return m.Always && m.From == nil })) {
				return
			}
		}
		for _, r := range slices.Concat(t.TLS, t.TCP) {
			if !yield(r.Targets, len(r.Names) == 0 && r.From == nil) {
				return
			}
		}
	}
}

// addTo appends the stand-in's exporters to those of a variant.
func (s *standIn) addTo(v *Host, port uint32) {
	of, limits := s.Host, s.Boundaries(anyZone)
	if of.NodeLocal || of.SkipsMTLS(s.Rules.Settings(s.Port.Number, subsetOf(s.Subset), of.Self.Cluster)) {
		return
	}
	lingering := mesh.Lingering{}
	maps.Copy(lingering, v.Lingering)
	v.Exporters, v.Lingering, v.Global = slices.Clone(v.Exporters), lingering, !v.ClusterSet
	for _, e := range of.Exporters {
		switch own := v.exporter(e.Cluster); {
		case own != nil && s.kind == otherName && of.ClusterSet: // a local name has neither
			own.Drained, own.policies = e.Drained, e.policies
		case own == nil && slices.Contains(e.Ports, s.Port.Number) && !slices.Contains(s.except, e.Cluster) && !e.outside(limits):
			e.standIn, e.Ports, e.Lost = s, []uint32{port}, e.Lost || s.lastResort
			v.Exporters, lingering[e.Cluster] = append(v.Exporters, e), of.Lingering[e.Cluster]
		}
	}
}

// useVariant points a target of a route of h at a variant, if it needs one. s may be nil.
func (r *Resolved) useVariant(h *Host, p mesh.Port, s *standIn, rules rule.Effective, find Lookup) {
	if r.Problem != "" || s == nil && (r.Host == h || h == outside) {
		return
	}
	d, v := destinationOf(h, r, rules, find), *r.Host
	needed := h != outside && !r.Host.listed(rules.Caller.View, d.Port.Number)
	v.variant = fallbackMark + string(h.Name)
	if s != nil {
		s.addTo(&v, d.Port.Number)
		// A filter chain names its Envoy cluster, so connections would close whenever the first stand-in comes or the last goes.
		if len(v.Exporters) > len(r.Host.Exporters) || !p.Protocol.IsHTTP() {
			needed, v.variant = true, fmt.Sprintf("%s.%d.%s", v.variant, p.Number, s.kind)
		} else {
			v.Exporters, v.Global = r.Host.Exporters, r.Host.Global
		}
	}
	if r.Host != h && v.spansClusters() {
		own := v.boundaries(d.Rules)
		v.inherited = h.boundariesFor(r, rules)
		for _, b := range v.inherited {
			needed = needed || !slices.Contains(own, b)
		}
	}
	if needed {
		d.Host = &v
		r.variant, r.Cluster = &d, d.Name()
		if r.retry != nextPriority || d.Subset != "" || len(v.inherited) > 0 { // otherwise the backend's own exporters come first
			r.retry = d.retryTarget()
		}
	}
}
