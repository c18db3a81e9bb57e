package controlplane

import (
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/replica/forward"
	"isthmus.dev/isthmus/controlplane/telemetry/observability"
)

// newMetrics builds the part that serves the Prometheus and Jaeger APIs.
func (l *leader) newMetrics() *observability.Server {
	return observability.NewServer(observability.ServerConfig{
		Cluster:         l.local,
		Federation:      l.core,
		Listen:          l.listenMetrics(l.cluster),
		Expose:          l.settings.ExposeMetrics,
		Collectors:      l.settings.Collectors,
		ObserveListen:   l.ObserveListen,
		ObserveListener: l.forwarded(forward.Observers),
		Dir:             l.Dir,
		Keeper:          l.settings.Keeper,
		Log:             l.Log,
	})
}

// newRecorder builds the part that retains the past hour's states.
func (l *leader) newRecorder() *admin.Recorder {
	return &admin.Recorder{
		History:        &l.local.History,
		Federation:     l.membership,
		Proxies:        l.local.Proxies.Proxies,
		ProxiesChanged: l.local.Proxies.XDS.WatchStandings,
	}
}

// stores are what the admin API queries.
func (l *leader) stores() admin.Telemetry {
	return admin.Telemetry{
		Traffic:   l.local.Telemetry.Metrics,
		Failures:  &l.local.Telemetry.Failures,
		Traces:    l.metrics.Traces(),
		Queries:   l.local.Telemetry.Queries(),
		Tap:       l.local.Telemetry.MeshTap(l.core),
		Past:      &l.local.History,
		Events:    l.events,
		Changes:   newCollector(l.local, l.core).Members,
		Observers: l.metrics.Observers(),
	}
}
