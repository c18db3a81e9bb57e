package app

import (
	"context"

	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/allocate/commit"
	"isthmus.dev/isthmus/controlplane/internal/limitwatch"
	"isthmus.dev/isthmus/controlplane/internal/machines"
	"isthmus.dev/isthmus/controlplane/internal/observability"
	"isthmus.dev/isthmus/controlplane/internal/platform"
	"isthmus.dev/isthmus/federation/peers"
	"isthmus.dev/isthmus/internal/limits"
	"isthmus.dev/isthmus/trust/observer"
)

// newMonitor builds the part that measures what expires or fills, and connects it to the metrics.
func (r *process) newMonitor(cluster platform.Cluster, local *observability.Cluster, allocator *commit.Committer, core *peers.Core,
	enrollment *machines.Service, admins *admin.Remote, observers *admin.Observers) *limitwatch.Monitor {
	inMemory := func(read func() []limits.Reading) limitwatch.Source {
		return func(context.Context) []limits.Reading { return read() }
	}
	credentials := func(kind string, open func() (*observer.Book, error)) limitwatch.Source {
		return func(context.Context) []limits.Reading {
			book, err := open()
			if err != nil { // which stops the listener, and the control plane with it
				return nil
			}
			return limitwatch.OfCredentials(kind, book.Authority(), book.List())
		}
	}
	m := &limitwatch.Monitor{Probe: local.Membership.ProbeRootKeys, Sources: []limitwatch.Source{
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
