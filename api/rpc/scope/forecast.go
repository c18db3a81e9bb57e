package scope

import (
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
)

// keepPeriod keeps the period of this cluster, which names no namespace, and of the exporters of the viewer's namespaces.
func keepPeriod(v view, p *adminpb.ForecastPeriod) bool {
	return len(p.GetNamespaces()) == 0 || slices.ContainsFunc(p.GetNamespaces(), v.Allows)
}
