package admission

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// This file decides which ports and exports are open to edge proxies, which authenticate no client.

// EdgeDenied reports whether the mTLS mode of a port denies the edge proxies that no export accepts.
func EdgeDenied(guard rule.Guard, port uint32) bool {
	mode, _ := guard.Mode(port)
	return mode == rule.Strict && !guard.TrustsEdge()
}

// EdgeAdmitted reports whether edge proxies may use an export at a port. strict is set if the port requires an identity.
func EdgeAdmitted(export *mesh.Export, strict bool) bool {
	return !export.RequireSidecar && (export.AcceptEdge || !strict)
}

// EdgeByDefault reports whether edge proxies may use an export, which may be nil, only because its port is PERMISSIVE. No user has
// chosen that, so the policies there are [rule.Guard.DenyingEdges].
func EdgeByDefault(guard rule.Guard, export *mesh.Export, port uint32) bool {
	return export != nil && !export.RequireSidecar && !export.AcceptEdge && !guard.TrustsEdge() && !EdgeDenied(guard, port)
}

// EdgeClient returns a workload with the edge proxy's identity.
func EdgeClient() *mesh.Workload {
	return &mesh.Workload{Name: mesh.WorkloadName{Namespace: mesh.SystemNamespace}, ServiceAccount: mesh.EdgeAccount, Edge: true}
}
