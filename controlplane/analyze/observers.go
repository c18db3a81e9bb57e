package analyze

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// observers finds grants that let nobody see anything.
func (a *analysis) observers(o *rule.Observers) {
	if root := a.snapshot.Root(); !a.snapshot.IsRoot(o.Object.Namespace) {
		a.warn(mesh.CodeGrantElsewhere, rule.Origin{Path: "metadata.namespace", File: o.File, Line: o.Line}, "move it to namespace "+root, "an ObserverGrant has no effect in namespace %s: it must be in the root namespace, %s", o.Object.Namespace, root)
		return
	}
	trust := a.snapshot.Trust
	if trust == nil {
		return // they may all come to be members
	}
	for _, c := range o.Clusters {
		if _, ok := trust.Member(c); !ok || c == trust.Self {
			a.warn(mesh.CodeGrantNobody, rule.Origin{Path: "spec.clusters", File: o.File, Line: o.Line}, "list the members with: isthmus cluster list", "%s is not another member of the federation", c)
		}
	}
}
