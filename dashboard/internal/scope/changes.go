package scope

import "isthmus.dev/isthmus/internal/rpc/changesync"

// keepChange keeps the changes of the viewer's namespaces, and those of mesh-wide objects without their names.
func keepChange(v view, c *changesync.ServiceChange) bool {
	if v.Allows(c.GetNamespace()) {
		return true
	}
	c.Namespace, c.Name, c.Version, c.Revision = "", "", "", ""
	return c.GetMeshWide()
}
