package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

// Report is the state of one controller.
type Report struct {
	// Depth counts the keys that wait for a worker.
	Depth    int
	Failures []Failure
}

// Failure is an object that cannot be brought up to date.
type Failure struct {
	Key     Key
	Message string
	Since   time.Time
}

// Monitor reports the running queues. It is a prometheus.Collector. A nil Monitor accepts reports and discards them.
type Monitor struct {
	depth, failing *prometheus.Desc
	failures       *prometheus.CounterVec
	duration       *prometheus.HistogramVec

	mu      sync.Mutex // guards reports
	reports map[string]func() Report
}

// NewMonitor returns a Monitor without controllers.
func NewMonitor() *Monitor {
	labels := []string{"controller"}
	return &Monitor{
		depth:   prometheus.NewDesc("isthmus_reconcile_queue_depth", "Kubernetes objects that wait for a worker.", labels, nil),
		failing: prometheus.NewDesc("isthmus_reconcile_failing_objects", "Kubernetes objects whose writes keep failing.", labels, nil),
		failures: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "isthmus_reconcile_failures_total", Help: "Failed attempts to write a Kubernetes object, without conflicts.",
		}, labels),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "isthmus_reconcile_duration_seconds", Help: "Duration of the attempts to bring a Kubernetes object up to date.",
			Buckets: []float64{0.01, 0.1, 1, 10},
		}, labels),
		reports: map[string]func() Report{},
	}
}

// Include reports a controller that runs in another process, until remove is called.
func (m *Monitor) Include(name string, report func() Report) (remove func()) {
	if m == nil {
		return func() {}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reports[name] = report
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.reports, name)
	}
}

// add is Include for a queue. Its counter starts at zero, so that a rate shows the first failure.
func (m *Monitor) add(name string, report func() Report) (remove func()) {
	if m != nil {
		m.failures.WithLabelValues(name)
	}
	return m.Include(name, report)
}

func (m *Monitor) observe(name string, took time.Duration, err error) {
	if m == nil {
		return
	}
	m.duration.WithLabelValues(name).Observe(took.Seconds())
	if err != nil && !apierrors.IsConflict(err) {
		m.failures.WithLabelValues(name).Inc()
	}
}

// controllers returns the current reports, with only the failures that last.
func (m *Monitor) controllers() map[string]Report {
	m.mu.Lock()
	reports := maps.Clone(m.reports)
	m.mu.Unlock()
	out := map[string]Report{}
	for name, report := range reports {
		r := report()
		r.Failures = slices.DeleteFunc(r.Failures, func(f Failure) bool { return time.Since(f.Since) < reportAfter })
		out[name] = r
	}
	return out
}

// Describe implements prometheus.Collector.
func (m *Monitor) Describe(out chan<- *prometheus.Desc) {
	out <- m.depth
	out <- m.failing
	m.failures.Describe(out)
	m.duration.Describe(out)
}

// Collect implements prometheus.Collector.
func (m *Monitor) Collect(out chan<- prometheus.Metric) {
	for name, r := range m.controllers() {
		out <- prometheus.MustNewConstMetric(m.depth, prometheus.GaugeValue, float64(r.Depth), name)
		out <- prometheus.MustNewConstMetric(m.failing, prometheus.GaugeValue, float64(len(r.Failures)), name)
	}
	m.failures.Collect(out)
	m.duration.Collect(out)
}

// Check names the objects whose writes keep failing, and the error of the one that has failed longest.
func (m *Monitor) Check() health.Check {
	check := health.Check{ID: "kubernetes-writes", Status: health.OK, Message: "no write to the API server keeps failing"}
	var all []Failure
	for _, report := range m.controllers() {
		all = append(all, report.Failures...)
	}
	if len(all) == 0 {
		return check
	}
	slices.SortFunc(all, func(a, b Failure) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(describe(a.Key), describe(b.Key)))
	})
	var names []string
	seen := map[Key]bool{} // two controllers may fail for one object
	for _, f := range all {
		if !seen[f.Key] {
			seen[f.Key], names = true, append(names, describe(f.Key))
		}
	}
	check.Status = health.Warn
	check.Message = fmt.Sprintf("writes keep failing for %s; %s: %.1000s", hint.Several(names, 3), names[0], all[0].Message)
	check.Hint = "fix the cause, such as an admission webhook, a quota or a missing RBAC permission; each object is retried automatically"
	return check
}

// describe names an object without the group of its kind.
func describe(key Key) string {
	kind, _, _ := strings.Cut(key.Kind, ".")
	return kind + " " + strings.TrimPrefix(key.Namespace+"/"+key.Name, "/")
}
