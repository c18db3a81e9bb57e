package telemetry

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/util/annotations"

	"isthmus.dev/isthmus/mesh/traffic"
)

// rowLabel tells series apart that are given without all of their labels. It comes before all others but the name.
const rowLabel = "__row__"

// maxSelected is how many bytes all selections of a querier may hold: 60,000 series with all of their labels.
const maxSelected = 80 << 20

// spotBytes and listedBytes are what a selection holds for a row and for a series, without labels.
const spotBytes, listedBytes = 32, 128

// querier reads the store for one query of PromQL. Times are in milliseconds since 1970, as everywhere in Prometheus.
type querier struct {
	store    *Store
	now      time.Time
	from, to int64
	need
	held int // bytes of its selections
}

// selection is what was selected of one metric. Its counts are read when they are asked for, a block at a time: neighbours
// are asked for one after the other.
type selection struct {
	store *Store
	metric
	past
	rows []spot
	sums *sums // nil: each series is given for itself

	first, last int // rows of the block that was read last; last is not in it
	values      [][][]float64
}

// series is one of a selection.
type series struct {
	labels    labels.Labels
	of        *selection
	row, part int
	summed    []float64 // values of many rows together; nil: those of the row
	line      *line     // of the control plane's own page, and not of rows
}

func (s *series) Labels() labels.Labels { return s.labels }

// Select gives the series of all metrics that match.
func (q *querier) Select(ctx context.Context, sorted bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	from, to := q.from, q.to
	if hints != nil {
		from, to = hints.Start, hints.End
	}
	all, by := &seriesSet{}, map[*metric]*selection{}
	q.held += q.said(from, to, matchers, all)
	times := q.store.between(q.now, from, to)
	builder := labels.NewScratchBuilder(32)
	err := q.store.match(ctx, matchers, func(m *metric, f *found, l []traffic.Label) {
		if len(times.at) == 0 || f.born > times.at[len(times.at)-1] || q.held > maxSelected {
			return
		}
		of := by[m]
		if of == nil {
			of = &selection{store: q.store, metric: *m, past: times}
			if q.sum {
				of.sums = newSums(q.only)
			}
			by[m] = of
		}
		of.rows = append(of.rows, f.spot)
		q.held += spotBytes
		if len(of.rows) <= blockRows {
			q.held += 8 * len(m.parts) * len(times.at) // see selection.values
		}
		if of.sums != nil {
			of.sums.add(l)
			return
		}
		for i := range m.parts {
			s := series{labels: q.labels(&builder, m, i, len(of.rows)-1, l), of: of, row: len(of.rows) - 1, part: i}
			all.list = append(all.list, s)
		}
	})
	for _, of := range by {
		if err == nil && of.sums != nil {
			all.list, err = q.summed(ctx, of, all.list)
			of.sums = nil
		}
	}
	if err == nil && q.held > maxSelected {
		err = errTooManySeries
	}
	if err != nil {
		return storage.ErrSeriesSet(err)
	}
	if sorted {
		slices.SortFunc(all.list, func(a, b series) int { return labels.Compare(a.labels, b.labels) })
	}
	return all
}

// labels are those of one series, in order. It counts the series as held.
func (q *querier) labels(b *labels.ScratchBuilder, m *metric, part, row int, of []traffic.Label) labels.Labels {
	b.Reset()
	b.Add(nameLabel, m.name)
	if q.only != nil {
		b.Add(rowLabel, strconv.Itoa(row)+"/"+m.parts[part].le)
	}
	add := func(name, value string) {
		if value != "" && (q.only == nil || slices.Contains(q.only, name)) {
			b.Add(name, value)
		}
	}
	le := m.parts[part].le
	for _, l := range of {
		if le != "" && l.Name > bucketLabel {
			add(bucketLabel, le)
			le = ""
		}
		add(l.Name, l.Value)
	}
	if le != "" {
		add(bucketLabel, le)
	}
	out := b.Labels()
	q.held += listedBytes + int(out.ByteSize())
	return out
}

// LabelValues are all values that one label has.
func (q *querier) LabelValues(ctx context.Context, name string, _ *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	values := map[string]bool{}
	err := q.store.match(ctx, matchers, func(m *metric, _ *found, of []traffic.Label) {
		switch name {
		case nameLabel:
			values[m.name] = true
		case bucketLabel:
			for _, p := range m.parts {
				values[p.le] = true
			}
		default:
			for _, l := range of {
				if l.Name == name {
					values[l.Value] = true
				}
			}
		}
	})
	for _, l := range q.store.page.find(matchers) {
		values[l.labels.Get(name)] = true
	}
	delete(values, "")
	return slices.Sorted(maps.Keys(values)), nil, err
}

// LabelNames are the names of all labels.
func (q *querier) LabelNames(ctx context.Context, _ *storage.LabelHints, matchers ...*labels.Matcher) ([]string, annotations.Annotations, error) {
	names := map[string]bool{}
	err := q.store.match(ctx, matchers, func(m *metric, _ *found, of []traffic.Label) {
		names[nameLabel] = true
		if m.parts[0].le != "" {
			names[bucketLabel] = true
		}
		for _, l := range of {
			if l.Value != "" {
				names[l.Name] = true
			}
		}
	})
	for _, l := range q.store.page.find(matchers) {
		l.labels.Range(func(l labels.Label) { names[l.Name] = true })
	}
	return slices.Sorted(maps.Keys(names)), nil, err
}

// Close has nothing to close.
func (q *querier) Close() error { return nil }

// seriesSet goes through series.
type seriesSet struct {
	list []series
	next int
}

func (s *seriesSet) Next() bool                        { s.next++; return s.next <= len(s.list) }
func (s *seriesSet) At() storage.Series                { return &s.list[s.next-1] }
func (s *seriesSet) Err() error                        { return nil }
func (s *seriesSet) Warnings() annotations.Annotations { return nil }

// Iterator goes through the samples of a series, from the last time before it began.
func (s *series) Iterator(reuse chunkenc.Iterator) chunkenc.Iterator {
	of := s.of
	if s.line != nil {
		return iterate(reuse, &samples{past: &of.past, values: of.store.page.values(s.line, of.at)})
	}
	if s.summed != nil {
		return iterate(reuse, &samples{past: &of.past, values: s.summed})
	}
	if s.row < of.first || s.row >= of.last {
		of.read(s.row)
	}
	first := 0
	for first+1 < len(of.at) && of.at[first+1] <= of.rows[s.row].born {
		first++
	}
	return iterate(reuse, &samples{past: &of.past, first: first, values: of.values[s.part][s.row-of.first][first:]})
}

func iterate(reuse chunkenc.Iterator, samples *samples) chunkenc.Iterator {
	if it, ok := reuse.(interface{ Reset(storage.Samples) }); ok {
		it.Reset(samples)
		return reuse
	}
	return storage.NewListSeriesIterator(samples)
}

// read reads the block of a row, with all of its rows that were selected.
func (s *selection) read(row int) {
	same := func(i int) bool {
		return s.rows[i].ring == s.rows[row].ring && s.rows[i].place/blockRows == s.rows[row].place/blockRows
	}
	for s.first = row; s.first > 0 && same(s.first-1); s.first-- {
	}
	var rows []int
	for s.last = s.first; s.last < len(s.rows) && same(s.last); s.last++ {
		rows = append(rows, s.rows[s.last].place%blockRows)
	}
	s.values = s.store.look(s.rows[row].ring, &s.metric, &s.past, s.rows[row].place/blockRows, rows)
}

// samples are those of one series. It is the sample, too, that was asked for last: the iterator needs one at a time.
type samples struct {
	past   *past
	first  int // the time of the first value
	values []float64
	i      int
}

func (s *samples) Len() int                      { return len(s.values) }
func (s *samples) Get(i int) chunks.Sample       { s.i = i; return s }
func (s *samples) T() int64                      { return s.past.millis(s.first + s.i) }
func (s *samples) F() float64                    { return s.values[s.i] }
func (s *samples) Type() chunkenc.ValueType      { return chunkenc.ValFloat }
func (s *samples) ST() int64                     { return 0 }
func (s *samples) H() *histogram.Histogram       { return nil }
func (s *samples) FH() *histogram.FloatHistogram { return nil }
func (s *samples) Copy() chunks.Sample           { c := *s; return &c }
