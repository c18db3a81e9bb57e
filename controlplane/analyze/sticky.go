package analyze

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// sharedSlots reports consistent hashing over remote slots whose pods cannot be told apart.
func (a *analysis) sharedSlots(p *rule.Policy, hosts []*translate.Host) {
	all := p.All()
	for i := range p.Subsets {
		all = append(all, p.Subsets[i].All()...)
	}
	hashed := slices.IndexFunc(all, func(s rule.Settings) bool { return s.Hashed(true) || s.Hashed(false) })
	if hashed < 0 {
		return
	}
	for _, h := range hosts {
		for _, e := range h.Exporters {
			if e.Remote != nil && slices.ContainsFunc(e.Remote.Slots, func(s mesh.Slot) bool { return s.Healthy > 1 && len(s.Parts) == 0 }) {
				a.warn(mesh.CodeSharedSlots, all[hashed].Balance.Origin, "upgrade the exporting cluster, or give the Service fewer ports or pods",
					"cluster %s puts several pods of %s behind one slot, so requests with the same hash key can reach different pods",
					e.Cluster, h.Name)
			}
		}
	}
}
