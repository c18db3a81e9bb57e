package scope

import "isthmus.dev/isthmus/api/rpc/adminrpc"

// keepChange keeps the changes of the viewer's namespaces, and those of mesh-wide objects without their names.
func keepChange(v view, c *adminrpc.ServiceChange) bool {
	if v.Allows(c.GetNamespace()) {
		return true
	}
	c.Namespace, c.Name, c.Version, c.Revision, c.Before, c.After = "", "", "", "", "", ""
	return c.GetMeshWide()
}
