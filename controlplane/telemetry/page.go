package telemetry

import (
	"maps"
	"math"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"isthmus.dev/isthmus/internal/version"
)

// Job is the label job of what the control plane says of itself; the label instance is its cluster. A Prometheus that scrapes
// /metrics as isthmus observe prometheus tells it to has the same.
const Job = "isthmus-controlplane"

// Interval is how often the control plane's own page of metrics is noted.
const Interval = coarse * step

const (
	// maxLines is how many series of the page are kept. The largest family may have half of them: that is 10,000 services twice,
	// ready and not.
	maxLines = 50_000
	// maxChanges is how many changes of their values are kept, 16 bytes each; beyond that the oldest are forgotten. 200 other
	// clusters, of each of which four times move, have an hour.
	maxChanges = 500_000
)

// page is what the control plane has said of itself in the past hour. Most of it stays as it is for long, so a series is a list of
// changes.
type page struct {
	mu    sync.RWMutex // guards all below
	epoch time.Time
	at    []int64 // when it was noted, in steps since the epoch
	lines map[string]*line
	count map[string]int // lines, by family
	about map[string]Metric
	kept  int // changes of all lines
}

// line is one series.
type line struct {
	family  string
	labels  labels.Labels
	told    int64    // when it was last there
	changes []change // in the order of time, never empty
}

// change is what a series has from a time on.
type change struct {
	at    int64
	value float64
}

// absent is the value of a series that is not there, as Prometheus has it.
var absent = math.Float64frombits(value.StaleNaN)

// Note notes what the control plane says of itself, as if it were scraped now. It tells how many series there was no room for.
func (s *Store) Note(now time.Time, families []*dto.MetricFamily) (refused int) {
	p, instance := &s.page, string(s.self())
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.epoch.IsZero() {
		p.epoch, p.lines, p.count, p.about = now, map[string]*line{}, map[string]int{}, map[string]Metric{}
	}
	at := int64(now.Sub(p.epoch).Round(step) / step)
	if n := len(p.at); n > 0 && at <= p.at[n-1] {
		return 0
	}
	p.at = append(p.at, at)
	var key []byte
	for _, f := range families {
		scraped(f, func(name string, of []*dto.LabelPair, extra labels.Label, v float64) {
			key = appendKey(key[:0], name, of, extra)
			l := p.lines[string(key)]
			if l == nil {
				if len(p.lines) >= maxLines || p.count[f.GetName()] >= maxLines/2 {
					refused++
					return
				}
				l = &line{family: f.GetName(), labels: labelsOf(name, of, extra, instance)}
				p.lines[string(key)] = l
				if p.count[l.family]++; p.count[l.family] == 1 {
					p.about[l.family] = Metric{l.family, strings.ToLower(f.GetType().String()), f.GetHelp()}
				}
			}
			l.told = at
			p.change(l, at, v)
		})
	}
	for _, l := range p.lines {
		if l.told < at {
			p.change(l, at, absent)
		}
	}
	p.forget()
	return refused
}

func (p *page) change(l *line, at int64, v float64) {
	if n := len(l.changes); n == 0 || math.Float64bits(l.changes[n-1].value) != math.Float64bits(v) {
		l.changes = append(l.changes, change{at, v})
		p.kept++
	}
}

// forget drops what is older than an hour, or than there is room for: a tenth more than it has to, for all lines are gone through.
func (p *page) forget() {
	last := p.at[len(p.at)-1]
	history := int64(version.SoakPeriod(history*step) / step)
	keep := last - history
	if p.kept > maxChanges {
		keep = p.at[min(len(p.at)/10+1, len(p.at)-1)]
	} else if p.at[0] > keep-history/10 {
		return
	}
	p.at = slices.DeleteFunc(p.at, func(at int64) bool { return at < keep })
	for key, l := range p.lines {
		// The change before is what there was at the first time that is kept.
		first, _ := slices.BinarySearchFunc(l.changes, keep+1, func(c change, at int64) int { return int(c.at - at) })
		first = max(0, first-1)
		p.kept -= first
		l.changes = slices.Clone(l.changes[first:])
		if len(l.changes) == 1 && l.told < keep {
			delete(p.lines, key)
			p.count[l.family]--
			p.kept--
		}
	}
}

// find gives the lines that match.
func (p *page) find(matchers []*labels.Matcher) (found []*line) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for _, l := range p.lines {
		if !slices.ContainsFunc(matchers, func(m *labels.Matcher) bool { return !m.Matches(l.labels.Get(m.Name)) }) {
			found = append(found, l)
		}
	}
	return found
}

// Metrics are all that can be asked for, by name.
func (q *Queries) Metrics() map[string]Metric {
	p := &q.store.page
	p.mu.RLock()
	defer p.mu.RUnlock()
	out := maps.Clone(p.about)
	if out == nil {
		out = map[string]Metric{}
	}
	for _, m := range Metrics {
		out[m.Name] = m
	}
	return out
}

// between tells when the page was noted from one time to another, in milliseconds since 1970, and last before that.
func (p *page) between(now time.Time, from, to int64) past {
	p.mu.RLock()
	defer p.mu.RUnlock()
	times := past{clock: now.Round(0).Add(-now.Sub(p.epoch)).UnixMilli()}
	first := sort.Search(len(p.at), func(i int) bool { return times.clock+p.at[i]*step.Milliseconds() > from })
	end := sort.Search(len(p.at), func(i int) bool { return times.clock+p.at[i]*step.Milliseconds() > to })
	times.at = slices.Clone(p.at[max(0, first-1):end])
	return times
}

// values are what a line had at some times, which are in order.
func (p *page) values(l *line, at []int64) []float64 {
	p.mu.RLock()
	defer p.mu.RUnlock()
	out, next, v := make([]float64, len(at)), 0, absent
	for i, at := range at {
		for ; next < len(l.changes) && l.changes[next].at <= at; next++ {
			v = l.changes[next].value
		}
		out[i] = v
	}
	return out
}

// since is from when on the page is known; zero: it is not.
func (p *page) since() time.Time {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if len(p.at) == 0 {
		return time.Time{}
	}
	return p.epoch.Add(time.Duration(p.at[0]) * step)
}

// scraped gives the series of a family as Prometheus reads them from a page.
func scraped(f *dto.MetricFamily, yield func(name string, of []*dto.LabelPair, extra labels.Label, value float64)) {
	name, plain := f.GetName(), labels.Label{}
	number := func(v float64) string { return strconv.FormatFloat(v, 'g', -1, 64) }
	totals := func(of []*dto.LabelPair, sum float64, count uint64) {
		yield(name+"_sum", of, plain, sum)
		yield(name+"_count", of, plain, float64(count))
	}
	for _, m := range f.Metric {
		switch {
		case m.Counter != nil:
			yield(name, m.Label, plain, m.Counter.GetValue())
		case m.Gauge != nil:
			yield(name, m.Label, plain, m.Gauge.GetValue())
		case m.Untyped != nil:
			yield(name, m.Label, plain, m.Untyped.GetValue())
		case m.Summary != nil:
			for _, q := range m.Summary.Quantile {
				yield(name, m.Label, labels.Label{Name: "quantile", Value: number(q.GetQuantile())}, q.GetValue())
			}
			totals(m.Label, m.Summary.GetSampleSum(), m.Summary.GetSampleCount())
		case m.Histogram != nil:
			for _, b := range m.Histogram.Bucket {
				if !math.IsInf(b.GetUpperBound(), 1) {
					yield(name+"_bucket", m.Label, labels.Label{Name: bucketLabel, Value: number(b.GetUpperBound())}, float64(b.GetCumulativeCount()))
				}
			}
			yield(name+"_bucket", m.Label, labels.Label{Name: bucketLabel, Value: "+Inf"}, float64(m.Histogram.GetSampleCount()))
			totals(m.Label, m.Histogram.GetSampleSum(), m.Histogram.GetSampleCount())
		}
	}
}

// appendKey appends what tells a series from all others.
func appendKey(key []byte, name string, of []*dto.LabelPair, extra labels.Label) []byte {
	key = append(append(append(append(key, name...), 0), extra.Value...), 0)
	for _, l := range of {
		key = append(append(append(append(key, l.GetName()...), 0), l.GetValue()...), 0)
	}
	return key
}

func labelsOf(name string, of []*dto.LabelPair, extra labels.Label, instance string) labels.Labels {
	b := labels.NewScratchBuilder(len(of) + 4)
	add := func(name, value string) {
		if value != "" {
			b.Add(name, value)
		}
	}
	add(nameLabel, name)
	add("job", Job)
	add("instance", instance)
	add(extra.Name, extra.Value)
	for _, l := range of {
		add(l.GetName(), l.GetValue())
	}
	b.Sort()
	return b.Labels()
}

// said adds the series of the page that match, and tells how many bytes their labels have.
func (q *querier) said(from, to int64, matchers []*labels.Matcher, all *seriesSet) (held int) {
	of := &selection{store: q.store, past: q.store.page.between(q.now, from, to)}
	if len(of.at) == 0 {
		return 0
	}
	for _, l := range q.store.page.find(matchers) {
		all.list, held = append(all.list, series{labels: l.labels, of: of, line: l}), held+listedBytes+int(l.labels.ByteSize())
	}
	return held
}
