package app

import (
	"isthmus.dev/isthmus/controlplane/internal/observability"
	"isthmus.dev/isthmus/controlplane/internal/restored"
	"isthmus.dev/isthmus/federation/peers"
)

// newRestores builds the part that confirms a restore. It has no state of its own.
func newRestores(local *observability.Cluster, core *peers.Core) *restored.Server {
	return &restored.Server{Membership: local.Membership, Machines: local.Proxies.Machines, Reports: core.RestoreReports, Record: core.Record}
}
