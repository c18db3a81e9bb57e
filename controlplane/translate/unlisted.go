package translate

import (
	"strings"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// As in Istio, a Sidecar that lists a host need not list the backends of its routes. They are reachable only by those routes.

// AsBackend is [Host.In] for the target of a route. It ignores what the view's Sidecar merely omits, and returns nil for a host
// that exportTo or the Sidecar hides. h may be nil.
func (h *Host) AsBackend(view string) *Host {
	if h == nil {
		return nil
	}
	if seen := h.definition(view, (*Host).Sees); seen.Sees(view) {
		return seen
	}
	if unlisted := h.definition(view, (*Host).routable); unlisted.routable(view) {
		return unlisted
	}
	return nil
}

func (h *Host) routable(view string) bool {
	namespace, _, _ := strings.Cut(view, "/")
	scope := h.Self.Scope(view)
	all := rule.Scope{Everything: true}
	if scope != nil {
		all.Hidden = scope.Hidden
	}
	return h.Outside.Sees(namespace) && h.Audience.Has(namespace) && all.ShowsTo(namespace, h.Service.Namespace, h.Name, h.Service.LocalHost())
}

// listed reports whether the view's Sidecar, if there is one, lists a port of the host.
func (h *Host) listed(view string, port uint32) bool {
	namespace, _, _ := strings.Cut(view, "/")
	scope, home, local := h.Self.Scope(view), h.Service.Namespace, h.Service.LocalHost()
	return !h.covered(view) && scope.ShowsTo(namespace, home, h.Name, local) &&
		(!scope.LimitsPorts() || scope.ShowsPort(port, namespace, home, h.Name, local))
}

// backends limits a lookup to the listed hosts if the routes of h come from a third namespace that the Sidecar does not list for h.
// Otherwise any namespace could lead a client out of its Sidecar. A wildcard host must always be listed.
func (h *Host) backends(rules rule.Effective, find Lookup) Lookup {
	c, scope := rules.Caller, h.Self.Scope(rules.Caller.View)
	if scope == nil || rules.Traffic == nil {
		return find
	}
	by := rules.Traffic.Object.Namespace
	trusted := by == c.Namespace || by == h.Service.Namespace || by == h.Root || by == h.SecondRoot ||
		scope.ShowsTo(c.Namespace, by, h.Name, h.Service.LocalHost())
	return func(name mesh.Host) (*Host, rule.Effective) {
		to, of := find(name)
		switch {
		case to == nil || trusted && !to.Dynamic():
			return to, of
		case to.Sees(c.View):
			return to.In(c.View), of
		}
		return nil, rule.Effective{}
	}
}
