package controlplane

import (
	"time"

	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/admin/inspection"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/federation"
)

// newInspection builds the part that describes workloads, gateways and access to services.
func newInspection(local *observability.Cluster, core *federation.Core, settings platform.Settings, inspect admin.Inspect,
) *inspection.Server {
	return &inspection.Server{
		Snapshot: local.State.Snapshot, Plan: local.Proxies.XDS.Plan, Window: local.Telemetry.Metrics.Window,
		Proxies: local.Proxies.Proxies, Get: settings.Objects.Get, Ask: core.AskClients, Started: time.Now(),
		Changes: newCollector(local, core).Collect,
		History: local.Telemetry.Queries().History, Inspect: inspect,
	}
}

// newCollector builds the part that asks other members for their changes.
func newCollector(local *observability.Cluster, core *federation.Core) history.ChangeCollector {
	return history.ChangeCollector{ChangeReporter: newReporter(local, ""), Ask: core.AskChanges}
}

// newReporter builds the part that reports a service's changes in this cluster.
func newReporter(local *observability.Cluster, dashboardURL string) history.ChangeReporter {
	return history.ChangeReporter{Snapshot: local.State.Snapshot, History: &local.History, DashboardURL: dashboardURL}
}
