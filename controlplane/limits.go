package controlplane

import (
	"context"

	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/observer"
)

// newMonitor builds the part that measures what expires or fills, and connects it to the metrics.
func (r *process) newMonitor(cluster platform.Cluster, local *observability.Cluster, allocator *commit.Committer, core *federation.Core,
	enrollment *machines.Service, admins *admin.Remote, observers *observability.Observers) *checks.LimitMonitor {
	inMemory := func(read func() []limits.Reading) checks.LimitSource {
		return func(context.Context) []limits.Reading { return read() }
	}
	credentials := func(kind string, open func() (*observer.Book, error)) checks.LimitSource {
		return func(context.Context) []limits.Reading {
			book, err := open()
			if err != nil { // which stops the listener, and the control plane with it
				return nil
			}
			return checks.LimitsOfCredentials(kind, book.Authority(), book.List())
		}
	}
	m := &checks.LimitMonitor{Probe: local.Membership.ProbeRootKeys, Sources: []checks.LimitSource{
		cluster.Limits, enrollment.Limits, inMemory(core.Limits), inMemory(allocator.Limits), inMemory(local.Limits),
		inMemory(r.vault.TokenLimits),
	}}
	// Without a listener no credential is in use, and opening the credentials would create their CA.
	if admins != nil && r.AdminListen != "" {
		m.Sources = append(m.Sources, credentials("admin", admins.Book))
	}
	if r.ObserveListen != "" {
		m.Sources = append(m.Sources, credentials("observer", observers.Book))
	}
	local.Measured = m.Readings
	return m
}
