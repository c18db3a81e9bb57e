package rule

import (
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// ExportTo is a list of namespaces in Istio's syntax: "." is the object's own, "*" is all and "~" is none. Empty is all.
type ExportTo []string

// For returns the audience that the list means for an object in a namespace.
func (e ExportTo) For(namespace string) Audience {
	if len(e) == 0 || slices.Contains(e, "*") {
		return nil
	}
	out := Audience(slices.Clone(e)) // "~" stays: no namespace has that name
	if i := slices.Index(out, OwnNamespace); i >= 0 {
		out[i] = namespace
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// ExportDefaults apply to objects that set no exportTo.
type ExportDefaults struct {
	// Services is for Services and ServiceEntries, Traffic for VirtualServices, Policies for DestinationRules.
	Services, Traffic, Policies ExportTo
}

// Defaults returns the mesh's export defaults. m may be nil.
func (m *Mesh) Defaults() ExportDefaults {
	if m == nil {
		return ExportDefaults{}
	}
	return m.Exports
}

// Apply returns the object with the default audience filled in; o itself if that changes nothing.
func (d ExportDefaults) Apply(o *Object) *Object {
	if o == nil || !o.DefaultAudience {
		return o
	}
	next := *o
	if audience := d.Traffic.For(o.Name.Namespace); audience != nil {
		next.editRoutes(func(t *Traffic) { t.Audience = audience })
	}
	if audience := d.Policies.For(o.Name.Namespace); audience != nil && o.Policy != nil {
		policy := *o.Policy
		policy.Audience, next.Policy = audience, &policy
	}
	if next.Traffic == o.Traffic && next.Gated == o.Gated && next.Policy == o.Policy {
		return o
	}
	return &next
}

// Audience returns the namespaces that see a Service in a namespace. service is nil for one that only other clusters have.
func (d ExportDefaults) Audience(namespace string, service *mesh.Service) Audience {
	if service != nil && len(service.ExportTo) > 0 {
		return ExportTo(service.ExportTo).For(namespace)
	}
	return d.Services.For(namespace)
}

// editRoutes replaces the object's routes for the mesh and for gateways by edited copies.
func (o *Object) editRoutes(edit func(*Traffic)) {
	if o.Traffic != nil {
		traffic := *o.Traffic
		edit(&traffic)
		o.Traffic = &traffic
	}
	if o.Gated != nil {
		gated := *o.Gated
		edit(&gated.Traffic)
		o.Gated = &gated
	}
}

// Binds reports whether the routes are exported to a Gateway object: to its namespace or to the gateways themselves.
func (g *Gated) Binds(gateway mesh.ObjectName) bool {
	return g.Audience.Has(gateway.Namespace) || g.Audience.Has(mesh.SystemNamespace)
}
