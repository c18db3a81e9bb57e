package analyze

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// scope finds an older one for all workloads of the same namespace, or for some that it selects: that one counts.
func (a *analysis) scope(s *rule.Scope) {
	namespace, scopes := s.Object.Namespace, a.snapshot.Scopes
	by := scopes.Of(namespace, namespace)
	if len(s.Labels) == 0 {
		at := rule.Origin{Path: "metadata.namespace", File: s.File, Line: s.Line}
		a.notRoot(at)
		if first := scopes.Of("", a.snapshot.Root()); first != nil && a.behindOwnRoot() {
			a.warn(mesh.CodeTwoScopes, at, "remove one of the two", "%s is mesh-wide too and takes precedence: this one applies only to workloads in namespace %s", first.Object, namespace)
		}
	} else {
		by = s
		for name, w := range a.snapshot.Workloads.All() {
			if name.Namespace == namespace && mesh.Selected(s.Labels, w.Labels) {
				if o := scopes.Of(scopes.View(namespace, w.Labels), namespace); o.Object != s.Object {
					by = o
				}
			}
		}
	}
	if by.Object != s.Object {
		a.warn(mesh.CodeTwoScopes, rule.Origin{Path: "spec.workloadSelector", File: s.File, Line: s.Line}, "keep one of the two, or select other workloads", "%s is older and selects the same workloads, so it applies instead", by.Object)
	}
}
