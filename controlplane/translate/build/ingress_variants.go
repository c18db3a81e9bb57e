package build

import "isthmus.dev/isthmus/controlplane/translate"

// renewVariants translates the variants of backends that a gateway's routes need. Few sites have any.
func (p Plan) renewVariants(next, had *ingress, c *change) {
	var all []translate.Destination
	find := p.gatewayFinder(next)
	for _, way := range next.ways {
		for i := range way.Sites {
			if s := &way.Sites[i]; way.Whole || next.sites[site{way.Name, way.ExposedPort(), s.Host}].hasVariants {
				all = append(all, way.Destinations(s, find)...)
			}
		}
	}
	next.variants = inZone(all, next.workload.Zone)
	c.swap(had.variants, next.variants)
}
