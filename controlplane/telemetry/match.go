package telemetry

import (
	"context"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	nameLabel   = model.MetricNameLabel
	bucketLabel = "le"
	// clusterLabel has the cluster that has counted, as where several Prometheus are collected from.
	clusterLabel = "cluster"
)

// spot is where a row is.
type spot struct {
	ring  *ring
	place int
	born  int64 // step from which on its counts are known
}

// found is a row that a question may be about.
type found struct {
	spot
	ident ident
	has   [kinds]bool
}

// atOnce rows are looked at under one lock, and copied: all of a large federation would be megabytes for each question.
const atOnce = 1000

// each calls yield for every row there is, in the order of their places, until it fails. What it is given is good until the next.
func (s *Store) each(yield func(*found) error) error {
	s.read()
	s.mu.RUnlock()
	rows := make([]found, 0, atOnce)
	for _, r := range []*ring{&s.own, &s.others} {
		for place, end := 0, false; !end; {
			rows = rows[:0]
			s.mu.RLock()
			for ; place < len(r.rows) && len(rows) < atOnce; place++ {
				if row := &r.rows[place]; row.ident != (ident{}) {
					rows = append(rows, found{spot{r, place, max(row.born, r.since)}, row.ident, row.has})
				}
			}
			end = place >= len(r.rows)
			s.mu.RUnlock()
			for i := range rows {
				if err := yield(&rows[i]); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// match calls yield for each metric and row that match, with the labels that all series of the row have, sorted by name. All are good
// until it returns. The metric has only those of its parts that match.
func (s *Store) match(ctx context.Context, matchers []*labels.Matcher, yield func(*metric, *found, []traffic.Label)) error {
	wanted, rest := wantedMetrics(matchers)
	first := slices.DeleteFunc(slices.Clone(rest), func(m *labels.Matcher) bool { return !traffic.IsPlain(m.Name) })
	if len(wanted) == 0 {
		return nil
	}
	of, series := make([]traffic.Label, 0, 32), traffic.Series{}
	other := func(m *labels.Matcher) bool { return !m.Matches(series.Plain(m.Name)) }
	edges, self := HasEdgeView(ctx), s.self()
	servers := slices.ContainsFunc(first, func(m *labels.Matcher) bool { return m.Name == "reporter" && !m.Matches(traffic.Source.String()) })
	return s.each(func(row *found) error {
		of = of[:0]
		for j := range wanted {
			m := &wanted[j]
			if !row.has[m.of] {
				continue
			}
			if len(of) == 0 {
				of = append(of, traffic.Label{Name: clusterLabel, Value: string(row.ident.from.Value())})
				if m.of != ofLosses {
					series = row.ident.series()
					if edges && !ApplyEdgeView(&series, row.ident.from.Value(), self, servers) || slices.ContainsFunc(first, other) {
						break // most rows are of no interest to most questions, and to make all labels takes longer than all else
					}
					of = series.AppendLabels(of)
				}
				if !matches(of, rest) {
					break
				}
			}
			yield(m, row, of)
		}
		return ctx.Err()
	})
}

// wantedMetrics are the metrics, with those of their parts, that names and buckets match, and what is left to be matched.
func wantedMetrics(matchers []*labels.Matcher) (out []metric, rest []*labels.Matcher) {
	var names, bucket []*labels.Matcher
	for _, m := range matchers {
		switch m.Name {
		case nameLabel:
			names = append(names, m)
		case bucketLabel:
			bucket = append(bucket, m)
		default:
			rest = append(rest, m)
		}
	}
	for _, m := range metrics {
		if !allMatch(names, m.name) {
			continue
		}
		all := m.parts
		m.parts = nil
		for _, p := range all {
			if allMatch(bucket, p.le) {
				m.parts = append(m.parts, p)
			}
		}
		if m.parts != nil {
			out = append(out, m)
		}
	}
	return out, rest
}

func allMatch(matchers []*labels.Matcher, value string) bool {
	for _, m := range matchers {
		if !m.Matches(value) {
			return false
		}
	}
	return true
}

// matches tells whether labels, sorted by name, match. One that is missing is empty.
func matches(of []traffic.Label, matchers []*labels.Matcher) bool {
	for _, m := range matchers {
		value := ""
		for i := range of {
			if of[i].Name == m.Name {
				value = of[i].Value
				break
			}
		}
		if !m.Matches(value) {
			return false
		}
	}
	return true
}
