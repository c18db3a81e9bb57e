package kubernetes

import (
	"cmp"
	"net/http"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
)

// maxScrapes limits concurrent scrapes, which need no credential.
const maxScrapes = 4

// ownMetrics serves the control plane's own metrics on the pod's address. Traffic metrics and the query APIs stay on loopback.
type ownMetrics struct {
	leader  atomic.Pointer[prometheus.Gatherer] // nil on a follower
	replica atomic.Pointer[prometheus.Gatherer] // nil at first, and on a replica that serves only the webhooks
}

// expose is platform.Settings.ExposeMetrics.
func (m *ownMetrics) expose(g prometheus.Gatherer) { m.leader.Store(&g) }

// exposeReplica is platform.Serving.ExposeMetrics.
func (m *ownMetrics) exposeReplica(g prometheus.Gatherer) { m.replica.Store(&g) }

// handler serves the leader's metrics, or else the replica's. Without either it serves those of the process, so that scrapes do not fail.
func (m *ownMetrics) handler() http.Handler {
	process := prometheus.NewRegistry()
	process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		if own := cmp.Or(m.leader.Load(), m.replica.Load()); own != nil {
			return (*own).Gather()
		}
		return process.Gather()
	}), promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, MaxRequestsInFlight: maxScrapes})
}
