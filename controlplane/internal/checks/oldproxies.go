package checks

import (
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/health"
)

// OldProxies warns while a workload can have the corporate CA vouch for a common name of its choice. d may be nil.
// The control plane cannot close that by itself, because it must serve the proxies of every release.
func OldProxies(d *document.Sealed, rejected bool) []health.Check {
	if d == nil || !d.CrossRequired || rejected {
		return nil
	}
	return []health.Check{{
		ID: "old-proxies", Status: health.Warn,
		Message: "a workload that claims to run release 0.4.0 gets its own name as the common name, under the corporate root",
		Hint:    "once the check proxy-versions names no such proxy, start the control plane with --reject-old-proxies (Helm: controlPlane.args)",
	}}
}
