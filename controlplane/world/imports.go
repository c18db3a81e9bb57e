package world

import (
	"maps"
	"reflect"
	"slices"

	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/mesh"
)

// most is how many names of the clusterset are merged in one step once somebody is served: a millisecond. What another
// cluster exports may be ten thousand names, and an endpoint that changes meanwhile does not wait for them.
const most = 64

// joinImports merges the exports of names that changed, and those of members that did. Those that are more than
// f.most stay behind; those that were merged are given.
func (f *folding) joinImports() map[mesh.ServiceName]bool {
	s := &f.state
	behind := s.unmerged.Edit()
	changed := func(name mesh.ServiceName) { behind.Put(name, present) }
	if f.trust {
		s.markExports(f.old.Identity, changed)
	}
	for name := range f.imported {
		changed(name)
	}
	done := map[mesh.ServiceName]bool{}
	imports := s.Imports.Edit()
	for name := range behind.Map().Keys() {
		if f.most > 0 && len(done) == f.most {
			break
		}
		done[name] = true
		i := catalog.MergeImport(name, s.exporters(name))
		if i != nil {
			i.Resolution = catalog.ResolveImport(i, s.Identity)
			s.addAdmissions(i)
		}
		old, had := imports.Get(name)
		switch {
		case i == nil:
			imports.Drop(name)
		case !had || !reflect.DeepEqual(old, i):
			imports.Put(name, i)
		default:
			continue
		}
	}
	s.Imports = imports.Map()
	s.unmerged = behind.Map().With(nil, slices.Collect(maps.Keys(done))...)
	return done
}

// exporters are those that export a service to this cluster and may, in document order.
func (s *state) exporters(name mesh.ServiceName) []catalog.ImportPart {
	if s.Identity == nil || name.Validate() != nil || mesh.CheckSNI(name.ClusterSetHost()) != nil {
		return nil // no server name could carry it
	}
	var parts []catalog.ImportPart
	for i := range s.Identity.Members {
		m := &s.Identity.Members[i]
		if !m.Grants(name.Namespace) {
			continue
		}
		if m.Name == s.Identity.Self {
			if service := s.Services.At(name); service != nil && service.Export != nil {
				placed := s.Placements.At(name)
				parts = append(parts, catalog.ImportPart{
					Cluster: m.Name, Region: m.Region, Local: service, Served: placed != nil && placed.Served,
					Drained: s.Drained || service.Export.Drained,
				})
			}
			continue
		}
		if c := s.Remote.At(m.Name); c != nil {
			if service := c.Services[name]; service != nil && mesh.Admits(service.To, s.Identity.Self) {
				demoted, withdrawn := s.Mesh.UnreachablePolicy().Apply(c)
				parts = append(parts, catalog.ImportPart{
					Cluster: m.Name, Region: m.Region, Remote: service, Served: service.Served,
					Lost: demoted, Withdrawn: withdrawn, Drained: c.Drained || service.Drained, LatencyBand: c.LatencyBand,
				})
			}
		}
	}
	return parts
}

// setDrained marks this cluster's exports for merging.
func (f *folding) setDrained(u mesh.SetDrained) {
	if f.state.Drained == u.Drained {
		return
	}
	f.state.Drained = u.Drained
	for name, service := range f.state.Services.All() {
		if service.Export != nil {
			f.imported[name] = true
		}
	}
}

// sameRank reports whether two versions of a catalogue give their exporter the same rank.
func sameRank(a, b *mesh.Catalogue) bool {
	return a.Lost == b.Lost && a.Stale == b.Stale && a.GatewayUp == b.GatewayUp && a.Drained == b.Drained && a.LatencyBand == b.LatencyBand &&
		a.StandIns == b.StandIns
}
