package selfmetrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"isthmus.dev/isthmus/xds"
)

// shortNames are what people call the types of xDS. Name tables have Istio's name; a bundle is the application's, not Envoy's.
var shortNames = map[string]string{
	xds.SecretType: "sds", xds.ClusterType: "cds", xds.EndpointType: "eds", xds.ListenerType: "lds", xds.RouteType: "rds",
	xds.NameTableType: "nds", xds.BundleType: "bundle", xds.TelemetryType: "telemetry", xds.OnDemandType: "on_demand",
}

// unknownType stands for whatever else a client may name.
const unknownType = "other"

// XDS counts what proxies are sent and how they take it, under our names and Istio's. It is safe for concurrent use.
type XDS struct {
	pushes, nacks [2]*prometheus.CounterVec
	convergence   [2]prometheus.Histogram
}

// NewXDS begins to count.
func NewXDS() *XDS {
	x := &XDS{}
	for i, name := range [2]string{"isthmus_xds_pushes_total", "pilot_xds_pushes"} {
		x.pushes[i] = byType(name, "xDS responses sent to proxies.")
	}
	for i, name := range [2]string{"isthmus_xds_nacks_total", "pilot_total_xds_rejects"} {
		x.nacks[i] = byType(name, "xDS responses that proxies rejected (NACK).")
	}
	for i, name := range [2]string{"isthmus_xds_convergence_seconds", "pilot_proxy_convergence_time"} {
		x.convergence[i] = prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: name, Help: "Time from a configuration change until the proxy acknowledges it, in seconds. The initial push after connecting is not included.",
			Buckets: []float64{.01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60},
		})
	}
	return x
}

// byType makes a counter that has all types from the beginning, so that an increase has the first, too.
func byType(name, help string) *prometheus.CounterVec {
	c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{"type"})
	for _, short := range shortNames {
		c.WithLabelValues(short)
	}
	return c
}

// Pushed counts a response to a proxy.
func (x *XDS) Pushed(typeURL string) { count(x.pushes, typeURL) }

// Refused counts a response that a proxy has refused.
func (x *XDS) Refused(typeURL string) { count(x.nacks, typeURL) }

func count(counters [2]*prometheus.CounterVec, typeURL string) {
	short, known := shortNames[typeURL]
	if !known {
		short = unknownType
	}
	for _, c := range counters {
		c.WithLabelValues(short).Inc()
	}
}

// Converged notes how long a proxy took to have what had changed.
func (x *XDS) Converged(took time.Duration) {
	for _, c := range x.convergence {
		c.Observe(took.Seconds())
	}
}

// Describe and Collect make it a prometheus.Collector.
func (x *XDS) Describe(out chan<- *prometheus.Desc) {
	x.each(func(c prometheus.Collector) { c.Describe(out) })
}

// Collect gives what has been counted.
func (x *XDS) Collect(out chan<- prometheus.Metric) {
	x.each(func(c prometheus.Collector) { c.Collect(out) })
}

func (x *XDS) each(do func(prometheus.Collector)) {
	for i := range x.pushes {
		do(x.pushes[i])
		do(x.nacks[i])
		do(x.convergence[i])
	}
}
