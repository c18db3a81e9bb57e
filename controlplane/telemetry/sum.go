package telemetry

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"isthmus.dev/isthmus/mesh/traffic"
)

// sums are the rows of a selection by the labels that a question sums them by. A sum of rates is the rate of the sum where rate has
// nothing to guess: so a question about all of a large mesh has a handful of series to go through.
type sums struct {
	only   []string
	groups map[string]int // by the values of the labels
	labels [][]traffic.Label
	of     []int // the group of each row
	key    []byte
}

func newSums(only []string) *sums { return &sums{only: only, groups: map[string]int{}} }

// add adds the next row.
func (s *sums) add(of []traffic.Label) {
	s.key = s.key[:0]
	for _, l := range of {
		if slices.Contains(s.only, l.Name) {
			s.key = append(append(append(append(s.key, l.Name...), 0), l.Value...), 0)
		}
	}
	group, found := s.groups[string(s.key)]
	if !found {
		group = len(s.labels)
		s.groups[string(s.key)] = group
		var kept []traffic.Label
		for _, l := range of {
			if slices.Contains(s.only, l.Name) {
				kept = append(kept, l)
			}
		}
		s.labels = append(s.labels, kept)
	}
	s.of = append(s.of, group)
}

// maxSums is how many values may be added up at once, 8 bytes each.
const maxSums = 4 << 20

// summed appends the series of a selection: those that can be added up are one for each group.
func (q *querier) summed(ctx context.Context, s *selection, out []series) ([]series, error) {
	builder, groups := labels.NewScratchBuilder(8), s.sums
	single := func(row, part int) {
		if q.held > maxSelected {
			return // Select fails
		}
		out = append(out, series{labels: q.labels(&builder, &s.metric, part, row, groups.labels[groups.of[row]]), of: s, row: row, part: part})
	}
	parts, n := len(s.parts), len(s.at)
	if len(groups.labels)*2 > len(s.rows) || len(groups.labels)*parts*n > maxSums {
		for row := range s.rows {
			for part := range parts {
				single(row, part)
			}
		}
		return out, ctx.Err()
	}
	values := make([][]float64, len(groups.labels)*parts)
	for row := range s.rows {
		if row >= s.last {
			if err := ctx.Err(); err != nil {
				return out, err
			}
			s.read(row)
		}
		for part := range parts {
			of := s.values[part][row-s.first]
			if s.rows[row].born > s.at[0] || !steady(of) {
				single(row, part)
				continue
			}
			sum := &values[groups.of[row]*parts+part]
			if *sum == nil {
				*sum = make([]float64, n)
				q.held += 8 * n
			}
			for k, value := range of {
				(*sum)[k] += value
			}
		}
	}
	for i, sum := range values {
		if sum != nil && q.held <= maxSelected {
			l := q.labels(&builder, &s.metric, i%parts, len(s.rows)+i, groups.labels[i/parts])
			out = append(out, series{labels: l, of: s, part: i % parts, summed: sum})
		}
	}
	return out, nil
}

// steady tells whether rate takes a counter as one that was there before each of its windows: it has grown by less than it had. What
// begins within a window is not stretched beyond where it was 0.
func steady(values []float64) bool {
	first, last := values[0], values[len(values)-1]
	return first >= 1.1*(last-first)
}
