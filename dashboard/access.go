package dashboard

import (
	"isthmus.dev/isthmus/api/rpc/scope"
)

// access decides whether a restricted viewer may read a page, and returns the scope with which the page is read.
type access func(viewer scope.Scope, a ask) (scope.Scope, error)

// pageAccess declares how each page is filtered. A page that is missing here is denied to restricted viewers.
var pageAccess = map[string]access{
	"status":   filtered,
	"members":  filtered,
	"target":   filtered,
	"services": filtered,
	"problems": filtered,
	"ingress":  filtered,
	"map":      filtered,
	"matrix":   filtered,
	"graph":    filtered,
	"findings": filtered,
	"proxies":  filtered,
	"explain":  filtered,
	"events":   filtered,
	"traces":   filtered,
	"trace":    filtered,
	"changes":  filtered,
	"routes":   filtered,
	"query":    filtered,
	"metrics":  filtered,
	"search":   filtered,

	"service": inNamespace,
	"shares":  inNamespace,
	"route":   inNamespace,
	"draft":   inNamespace,

	"workloads": filtered,
	"gateways":  filtered,
	"access":    inNamespace,
	"workload":  inNamespace,
	"object":    inNamespace,

	serviceChangesPage: inNamespace,

	"charts": chartAccess,

	"trust":      unrestricted,
	"federation": unrestricted,
	"whatif":     unrestricted,
	"losses":     unrestricted,
}

// filtered is for a page that gets all its data from the admin API clients, which filter it (package scope).
func filtered(viewer scope.Scope, _ ask) (scope.Scope, error) { return viewer, nil }

// inNamespace is for a filtered page at PAGE/NAMESPACE/NAME.
func inNamespace(viewer scope.Scope, a ask) (scope.Scope, error) {
	return viewer, viewer.Require(a.namespace)
}

// unrestricted is for a page that only viewers of all namespaces may read.
func unrestricted(scope.Scope, ask) (scope.Scope, error) {
	return scope.Scope{}, scope.Denied("this page requires access to all namespaces")
}

// chartAccess denies the charts of a service in another namespace, which would be empty.
func chartAccess(viewer scope.Scope, a ask) (scope.Scope, error) {
	if q := a.said(); q.Get("cluster") == "" && !q.Has("all") {
		return viewer, viewer.Require(q.Get("namespace"))
	}
	return viewer, nil
}

// findFor is [find] for a viewer. Every request for a page passes through it.
func findFor(viewer scope.Scope, text string) (ask, error) {
	a, err := find(text)
	if err != nil {
		return ask{}, err
	}
	if viewer.IsAll() {
		a.scope = viewer
		return a, nil
	}
	decide := pageAccess[a.page]
	if decide == nil {
		decide = unrestricted
	}
	if a.scope, err = decide(viewer, a); err != nil {
		return ask{}, err
	}
	return a, nil
}
