package app

import (
	"time"

	"isthmus.dev/isthmus/controlplane/internal/changes"
	"isthmus.dev/isthmus/controlplane/internal/inspection"
	"isthmus.dev/isthmus/controlplane/internal/observability"
	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/federation/peers"
)

// newInspection builds the part that describes workloads, gateways and access to services.
func newInspection(local *observability.Cluster, core *peers.Core, settings platform.Settings) *inspection.Server {
	return &inspection.Server{
		Snapshot: local.State.Snapshot, Plan: local.Proxies.XDS.Plan, Window: local.Telemetry.Metrics.Window,
		Proxies: local.Proxies.Proxies, Get: settings.Objects.Get, Ask: core.AskClients, Started: time.Now(),
		History: local.Telemetry.Queries().History,
		Changes: changes.Collector{Reporter: newReporter(local, ""), Ask: core.AskChanges}.Collect,
	}
}

// newReporter builds the part that reports a service's changes in this cluster.
func newReporter(local *observability.Cluster, dashboardURL string) changes.Reporter {
	return changes.Reporter{Snapshot: local.State.Snapshot, History: &local.History, DashboardURL: dashboardURL}
}
