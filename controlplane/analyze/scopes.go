package analyze

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// scope finds an older one for all workloads of the same namespace, or for some that it selects: that one counts.
func (a *analysis) scope(s *rule.Scope) {
	namespace, scopes := s.Object.Namespace, a.snapshot.Scopes
	selector := rule.Origin{Path: "spec.workloadSelector", File: s.File, Line: s.Line}
	if len(s.Labels) == 0 {
		at := rule.Origin{Path: "metadata.namespace", File: s.File, Line: s.Line}
		a.notRoot(at)
		if first := scopes.Of("", a.snapshot.Root()); a.behindOwnRoot() && first != nil {
			a.warn(mesh.CodeTwoScopes, at, "remove one of the two", "%s is mesh-wide too and takes precedence: this one applies only to workloads in namespace %s", first.Object, namespace)
		}
	} else {
		a.selectsSidecars(selector, "Sidecar", s.Labels)
	}
	a.laxListeners(s)
	if older := a.overridden(s.Labels); older != "" {
		a.warn(mesh.CodeTwoScopes, selector, "keep one of the two, or select other workloads", "%s", older)
	}
}
