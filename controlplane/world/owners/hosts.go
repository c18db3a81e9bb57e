package owners

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// Binding is the claim that a route of any API makes to a host through a Gateway.
type Binding struct {
	Route mesh.Claim
	// Namespace is the Gateway's.
	Namespace string
	// since is the age of the newer of the route and the Gateway, so that an old Gateway lends no age to a new route.
	since int64
	// owned is set if the route shares the claim of the Gateway's namespace. Otherwise it is a guest.
	owned bool
}

// shared reports whether a namespace is one of the gateways' own, whose Gateways are for all tenants.
func shared(namespace string) bool { return mesh.InNamespace(mesh.SystemNamespace, namespace) }

// Bind returns a route's claim to a host. admitted is set if the Gateway explicitly admits the route's namespace.
func Bind(gateway, route mesh.Claim, host mesh.Host, admitted bool) Binding {
	b := Binding{Route: route, Namespace: gateway.Object.Namespace, since: route.Since}
	b.owned = host != "*" && !shared(b.Namespace) && (admitted || route.Object.Namespace == b.Namespace)
	return b.NotBefore(gateway.Since)
}

// NotBefore returns the binding with an age that is no greater than that of another object which it depends on.
func (b Binding) NotBefore(since int64) Binding {
	if mesh.CompareAge(since, b.since) > 0 {
		b.since = since
	}
	return b
}

// Since returns the binding's age.
func (b Binding) Since() int64 { return b.since }

// Stronger reports whether b replaces another binding of the same route.
func (b Binding) Stronger(o Binding) bool {
	return b.owned && !o.owned || b.owned == o.owned && older(b, o) < 0
}

func (b Binding) claim() mesh.Claim { return mesh.Claim{Object: b.Route.Object, Since: b.since} }

func older(a, b Binding) int {
	return cmp.Or(mesh.CompareAge(a.since, b.since), mesh.CompareClaims("", a.Route, b.Route))
}

// holdsAgainst reports whether the route has served its host for another namespace since before an object claimed it.
// Objects in the gateways' own namespaces override tenants.
func (b Binding) holdsAgainst(rival mesh.Claim) bool {
	namespace := rival.Object.Namespace
	return !shared(namespace) && namespace != b.Namespace && namespace != b.Route.Object.Namespace &&
		mesh.CompareClaims("", b.claim(), rival) < 0
}

// Tiers groups the routes of a host by owner, strongest first, and each group by age. An API may merge routes only
// within a tier. A namespace that routes a named host through its own Gateway has a tier of its own, so newer routes
// of other namespaces get only the requests that it leaves. Tiers reorders routes.
func Tiers[R any](routes []R, binding func(R) Binding) [][]R {
	slices.SortStableFunc(routes, func(a, b R) int { return older(binding(a), binding(b)) })
	owned, guests := map[string][]R{}, map[string][]R{}
	for _, r := range routes {
		if b := binding(r); b.owned {
			owned[b.Namespace] = append(owned[b.Namespace], r)
		}
	}
	tiers := [][]R{nil} // the last one is open to guests
	for _, r := range routes {
		b := binding(r)
		switch unplaced := owned[b.Namespace]; {
		case b.owned && unplaced != nil:
			tiers = append(tiers, unplaced, guests[b.Namespace])
			delete(owned, b.Namespace)
		case unplaced != nil: // a guest of a Gateway follows its owner, whatever its age
			guests[b.Namespace] = append(guests[b.Namespace], r)
		case !b.owned:
			tiers[len(tiers)-1] = append(tiers[len(tiers)-1], r)
		}
	}
	return tiers
}
