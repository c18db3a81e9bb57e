package telemetry

import (
	"iter"
	"maps"
	"math"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Window is what was counted in some time up to now, or to an earlier time.
type Window struct {
	// Span is how long it really is: less than what was asked at first, or where an hour is too much to keep; else up to 1 s
	// from it, and 5 s if it begins more than two minutes ago, 10 s if more than twenty.
	Span time.Duration
	// Self is this cluster.
	Self mesh.ClusterName
	rows iter.Seq[*Row]
	// Most is how many rows there may be.
	Most int
	// Heard is when each cluster has last told something, even if it was that nothing has moved.
	Heard map[mesh.ClusterName]time.Time
	// Warning says why the counts from Prometheus may be too low; empty: it reported no reason.
	Warning string

	// For Samples: what rows is made of, and the time of step 0.
	views []*view
	epoch time.Time
}

// Row is what one cluster has counted of one series in the window.
type Row struct {
	From mesh.ClusterName
	traffic.Series
	traffic.Counts
	// Early are calls that had ended shortly before the window, Late those of the tries in it that were made at its end: see [Store.Around].
	Early, Late uint64
	// PerSecond is how often such calls ended lately: the mean of the window, but without the time before they began. Where they
	// have stopped it is 0. Of more than two minutes it is the mean.
	PerSecond float64
	// PeakOpen is the highest value of Open in the window. Open itself is the value at its end.
	PeakOpen uint64
}

// Rows goes through what was counted, in no order; who has counted nothing is left out. Of a large mesh they would take tens of megabytes at
// once, so each is good only until the next. Where other clusters make very many, theirs may have less than the span.
func (w Window) Rows() iter.Seq[*Row] {
	if w.rows == nil {
		return func(func(*Row) bool) {}
	}
	return w.rows
}

// Only leaves the rows that are wanted.
func (w Window) Only(wanted func(*Row) bool) Window {
	all := w.Rows()
	w.rows = func(yield func(*Row) bool) {
		for r := range all {
			if wanted(r) && !yield(r) {
				return
			}
		}
	}
	return w
}

// edge is the step next to a time since the epoch at which counts are told apart: every one lately, then every ten seconds, then every twenty.
func edge(at time.Duration, present int64) int64 {
	e := int64(at.Round(step) / step)
	if e < present-fine {
		e = int64(at.Round(coarse*step) / step)
	}
	if e < present-middle {
		e = int64(at.Round(coarser*step) / step)
	}
	return e
}

// Window is what was counted in the last d before now, which may be an earlier time: then it ends as nearly there as it begins to what was
// asked. Of a time of which nothing is known the span is 0.
func (s *Store) Window(now time.Time, d time.Duration) Window { return s.Around(now, d, 0) }

// Around is Window, and tells besides what had ended in a while before it, and what has been tried in as much at its end: one of two who
// count the same may have told of that alone.
func (s *Store) Around(now time.Time, d, slack time.Duration) Window {
	s.read()
	defer s.mu.RUnlock()
	w := Window{Self: s.self(), Heard: maps.Clone(s.heard)}
	if s.epoch.IsZero() {
		return w
	}
	present, end := s.at(now), int64(math.MaxInt64)
	if s.own.now > present+1 { // a report may come between the caller's look at the clock and this
		present = s.own.now
		end = edge(now.Sub(s.epoch), present)
	}
	from := func(d time.Duration) int64 {
		return max(min(edge(now.Sub(s.epoch)-d, present), s.at(now)), s.own.since)
	}
	begin := from(d)
	switch {
	case end == math.MaxInt64:
		w.Span = min(now.Sub(s.epoch)-time.Duration(begin)*step, now.Sub(s.born))
	case end <= begin || !now.After(s.born):
		return w
	default:
		w.Span = min(time.Duration(end-begin)*step, now.Sub(s.born))
	}
	asked := steps{begin, begin, end, end, min(end, s.at(now)), w.Span}
	if slack > 0 {
		asked.early, asked.late = from(d+slack), max(begin, from(slack))
	}
	own, others := s.own.view(asked), s.others.view(asked)
	w.views, w.epoch = []*view{&own, &others}, s.epoch
	w.Most = len(s.own.places) + len(s.others.places)
	w.rows = func(yield func(*Row) bool) { _ = own.rows(yield) && others.rows(yield) }
	return w
}

// steps are the times that a window is about: from begin on and before end. Besides, what came from early on and before begin, and what from
// late on and before end. Frames begin with all of them. The last report there may be came at now; span is how long all this took.
type steps struct {
	early, begin, late, end, now int64
	span                         time.Duration
}

// counted is what a row has counted before a window, in it, and at its end.
type counted [3]cells

// part is that of counted to which a step belongs.
func (s *steps) part(at int64) int {
	switch {
	case at < s.begin:
		return 0
	case at < s.late:
		return 1
	}
	return 2
}

// view is what a ring has of some steps. It does not change with the ring.
type view struct {
	steps
	frames []frame
	idents []ident // by place
	// last is the step from which gauges count as those of the window's end. It allows for a step or two without reports.
	last int64
}

func (r *ring) view(s steps) view {
	v := view{steps: s, idents: make([]ident, len(r.rows)), last: s.now - 2}
	if r.now < s.end {
		v.last = max(v.last, r.now)
	}
	for i := range r.rows {
		v.idents[i] = r.rows[i].ident
	}
	for _, f := range r.frames {
		if f.begin >= s.early && f.begin < s.end {
			v.frames = append(v.frames, f)
		}
	}
	if r.now >= s.begin && r.now < s.end {
		v.frames = append(v.frames, r.present())
	}
	return v
}

// rows calls yield for each row that has counted something, until that says false; so does rows then.
func (v *view) rows(yield func(*Row) bool) bool {
	var sum [blockRows]counted
	var runs [blockRows]run
	var open [blockRows]uint64
	var out Row
	for first := 0; first < len(v.idents); first += blockRows {
		moved := false
		for i := range v.frames {
			f := &v.frames[i]
			if all := f.of(first / blockRows); len(all) > 0 {
				part := v.part(f.begin)
				var ended [blockRows]uint64
				all.read(func(row, column int, n uint64) {
					sum[row][part].add(column, n)
					if ends(column) {
						ended[row] += n
					} else if column == colOpen && part > 0 && f.end > v.last {
						open[row] = n
					}
				})
				if part > 0 && v.span <= lately {
					for row, n := range ended {
						runs[row].tell(f.begin, n)
					}
				}
				moved = true
			}
		}
		if !moved {
			continue
		}
		for j := range sum {
			if sum[j] == (counted{}) {
				continue
			}
			before, in, late := sum[j][0].counts(), sum[j][1].counts(), sum[j][2].counts()
			calls, peak := runs[j], max(sum[j][1][colOpen], sum[j][2][colOpen])
			in.Open = open[j]
			sum[j], runs[j], open[j] = counted{}, run{}, 0
			id := &v.idents[first+j]
			if id.lost() {
				continue
			}
			in.Add(late)
			out = Row{From: id.from.Value(), Series: id.series(), Counts: in, Early: before.Ended(), PerSecond: calls.perSecond(in.Ended(), &v.steps)}
			out.PeakOpen = peak
			if out.Late = out.Tried(&late); !yield(&out) {
				return false
			}
		}
	}
	return true
}
