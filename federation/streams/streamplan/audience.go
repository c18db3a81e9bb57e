package streamplan

import "isthmus.dev/isthmus/mesh"

// audience is what a member has last said as a subscriber of this cluster. It outlives the member's stream.
type audience struct {
	acked   mesh.CatalogueVersion
	imports bool
}

// Acknowledged records the version of this cluster's catalogue that a member holds.
func (p *Plan) Acknowledged(name mesh.ClusterName, v mesh.CatalogueVersion) {
	p.with(name, func(m *member) { m.acked = v })
}

// Interested records whether a member's traffic depends on this cluster.
func (p *Plan) Interested(name mesh.ClusterName, imports bool) {
	p.with(name, func(m *member) { m.imports = imports })
}

// Acknowledgements returns the version that each member has last acknowledged. It is nil in a full mesh, where only the
// acknowledgements on open streams count.
func (p *Plan) Acknowledgements() map[mesh.ClusterName]mesh.CatalogueVersion {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh()
	if !p.sparse() {
		return nil
	}
	out := make(map[mesh.ClusterName]mesh.CatalogueVersion, len(p.members))
	for name, m := range p.members {
		out[name] = m.acked
	}
	return out
}

// Bystanders returns the members that are not expected to subscribe to this cluster, with the version of its catalogue
// that each has last fetched. A full mesh has none, nor has the authority cluster.
func (p *Plan) Bystanders() map[mesh.ClusterName]mesh.CatalogueVersion {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refresh()
	if !p.sparse() {
		return nil
	}
	if self, ok := p.trust.Member(p.trust.Self); ok && self.Authority {
		return nil
	}
	out := map[mesh.ClusterName]mesh.CatalogueVersion{}
	for name, m := range p.members {
		if !m.imports {
			out[name] = m.acked
		}
	}
	return out
}
