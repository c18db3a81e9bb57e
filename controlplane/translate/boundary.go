package translate

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/eligibility"
)

// Boundaries remove endpoints before they are ranked, so no failure, drain or spill-over can bring them back.
// See docs/design/routing.md#boundaries.

// anyZone stands for the clients of all zones together.
const anyZone = "*"

// Boundaries returns those that apply to the clients in a zone. A name that reaches only this cluster has none.
func (d Destination) Boundaries(zone string) mesh.Boundaries {
	if !d.Host.spansClusters() {
		return nil
	}
	return append(d.Host.boundaries(d.Rules), d.distribution(zone)...)
}

// boundaries returns those that apply to every port, subset and zone.
func (h *Host) boundaries(rules rule.Effective) mesh.Boundaries {
	out := slices.Concat(h.inherited, rules.Boundaries(), h.clusterLocal())
	if m := h.Localities.Boundaries; m != nil && m.All != nil {
		out = append(out, m.All)
	}
	return out
}

// EdgeBoundaries returns the boundaries of a port for clients without a sidecar. Their namespace is unknown, so the
// DestinationRules of the service's namespace and of the root namespaces apply.
func (h *Host) EdgeBoundaries(port uint32) (out mesh.Boundaries) {
	for _, view := range []string{"", h.Service.Namespace} {
		out = append(out, Destination{Host: h, Port: mesh.Port{Number: port}, Rules: h.For(view)}.Boundaries(anyZone)...)
	}
	return out
}

func (h *Host) ownClusterOnly(by string) mesh.Boundaries {
	return mesh.Boundaries{{By: by, Clusters: []string{string(h.Self.Cluster)}}}
}

func (h *Host) clusterLocal() mesh.Boundaries {
	if local, _ := h.ClusterLocal(); local {
		return h.ownClusterOnly("serviceSettings of MeshSettings")
	}
	return nil
}

// distribution returns the regions of localityLbSetting.distribute as a boundary. The mesh-wide setting exempts a host that
// none of its regions exports.
func (d Destination) distribution(zone string) mesh.Boundaries {
	h := d.Host
	lb := d.Rules.Settings(d.Port.Number, subsetOf(d.Subset), h.Self.Cluster).Locality
	meshWide := lb != nil && lb.Inherited
	if meshWide {
		lb = h.Localities.Setting // with consistent hashing, the inherited copy has no distribution
	}
	if lb == nil || lb.Disabled {
		return nil
	}
	var regions []string
	for _, one := range lb.Distribute {
		client := mesh.Locality{Region: h.Self.Region, Zone: zone}
		if zone == anyZone {
			client.Zone = one.From.Zone
		}
		for _, to := range one.To {
			if one.From.Has(client) {
				regions = append(regions, to.Region)
			}
		}
	}
	exports := func(e Exporter) bool {
		return slices.Contains(regions, e.Region) && (e.Remote != nil || e.Local.Export != nil || h.hasPods())
	}
	if len(regions) == 0 || slices.Contains(regions, "") || meshWide && !slices.ContainsFunc(h.Exporters, exports) {
		return nil
	}
	return mesh.Boundaries{{By: "localityLbSetting.distribute of " + lb.Object.String(), Regions: regions}}
}

// boundariesFor returns the boundaries that a route of h passes on to a backend or a mirror.
func (h *Host) boundariesFor(r *Resolved, rules rule.Effective) mesh.Boundaries {
	out := rules.Boundaries()
	if _, listed := r.Host.ClusterLocal(); !listed {
		out = append(out, h.clusterLocal()...)
	}
	// A backend that is not global itself is reached by its clusterset name. Only this cluster's own routes can ask for all of that.
	asked := rules.Producer == "" && r.Target.Host == r.Host.Name
	if m := h.Localities.Boundaries; m != nil && len(m.Clusters) > 0 && h.Global && r.Host.ClusterSet && !asked {
		clusters := append([]string{string(h.Self.Cluster)}, m.Clusters...)
		out = append(out, &mesh.Boundary{By: "meshClusters of MeshSettings", Clusters: clusters})
	}
	if to := r.Host; to.NotGlobal && to.hasPods() && r.Target.Host == to.Service.LocalHost() { // in the owner's route
		out = append(out, h.ownClusterOnly(mesh.AnnotationGlobal+" of Service "+to.Service.String())...)
	}
	return out
}

func (e *Exporter) outside(l mesh.Boundaries) bool {
	return l.Excludes(string(e.Cluster), e.Region) != ""
}

// inside returns the candidates that the boundaries allow.
func inside(all []candidate, verdicts []eligibility.Verdict) []candidate {
	outside := func(c candidate) bool { return verdicts[c.exporter].Excluded == eligibility.Boundary }
	if !slices.ContainsFunc(all, outside) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), outside)
}

// podOutside reports whether a boundary excludes the pods that a cluster has of a headless import. Their clients choose the pod,
// so load balancing settings do not apply.
func (h *Host) podOutside(cluster mesh.ClusterName, rules rule.Effective) bool {
	e := h.exporter(cluster)
	return e != nil && e.outside(h.boundaries(rules))
}
