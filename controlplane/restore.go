package controlplane

import (
	"isthmus.dev/isthmus/controlplane/platform/restored"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/federation"
)

// newRestores builds the part that confirms a restore. It has no state of its own.
func newRestores(local *observability.Cluster, core *federation.Core) *restored.Server {
	return &restored.Server{Membership: local.Membership, Machines: local.Proxies.Machines, Reports: core.RestoreReports, Record: core.Record}
}
