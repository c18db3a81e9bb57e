package observe

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// audiences groups the viewers of a Moment by the catalogue that they hold. A service that is exported to some clusters
// is missing from the catalogue of the others, so each group numbers the services differently.
type audiences struct {
	limited []*mesh.Service    // the services of the catalogue that not every member may call
	moments map[string]*Moment // by which of them are hidden, one byte each
}

// narrow returns m with the catalogue that the viewer holds.
func (m *Moment) narrow(viewer mesh.ClusterName) *Moment {
	if m.audiences == nil {
		m.audiences = &audiences{moments: map[string]*Moment{}}
		for _, name := range m.Exporter.Catalogue.list {
			if s := m.Exporter.Services.At(name); s != nil && s.Export != nil && len(s.Export.To) > 0 {
				m.audiences.limited = append(m.audiences.limited, s)
			}
		}
	}
	key := make([]byte, len(m.audiences.limited))
	for i, s := range m.audiences.limited {
		if !mesh.Admits(s.Export.To, viewer) {
			key[i] = 1
		}
	}
	if !slices.Contains(key, 1) {
		return m
	}
	if narrowed := m.audiences.moments[string(key)]; narrowed != nil {
		return narrowed
	}
	hidden := map[mesh.ServiceName]bool{}
	for i, s := range m.audiences.limited {
		hidden[s.Name] = key[i] == 1
	}
	narrowed, exporter := *m, *m.Exporter
	exporter.Catalogue = NamesOf(slices.DeleteFunc(slices.Clone(exporter.Catalogue.list), func(n mesh.ServiceName) bool { return hidden[n] }))
	narrowed.Exporter, narrowed.made = &exporter, nil
	m.audiences.moments[string(key)] = &narrowed
	return &narrowed
}
