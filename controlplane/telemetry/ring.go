package telemetry

import (
	"cmp"
	"slices"

	"isthmus.dev/isthmus/mesh"
)

// Times are in steps: how finely the last minutes are told apart, which is how often proxies report.
const (
	fine    = 60           // steps that are kept as they came: two minutes
	coarse  = 5            // steps that are one frame afterwards: ten seconds
	middle  = 600          // steps that are kept so: twenty minutes
	coarser = 2 * coarse   // steps that are one frame then. Grafana asks for rates over 40 s where there are samples every ten: that has two of these
	history = 360 * coarse // steps that are kept at most: an hour
)

const (
	// rowBytes is what a row takes beside its frames, with names as long as they usually are, most of them shared.
	rowBytes = 512
	// usualText is how long the names of a row may be together before what is beyond is charged to it.
	usualText = 512
)

// mostLate bounds what waits to be settled: a megabyte.
const mostLate = 4096

// row is one series that one cluster counts. The zero value is a place that is free.
type row struct {
	ident
	origin     mesh.ClusterName // who could make more of them
	born, last int64            // steps of its first and its last count
	bytes      int              // that it takes beside its frames
	has        [kinds]bool      // what it has counted anything of
}

// ring keeps rows and what they have counted, up to a number of bytes: the oldest counts are dropped first.
//
// What a row had counted in all at an earlier time is its total without the frames since. That costs by how long ago it
// was, and most questions are about the last minute. Only what is counted now is kept as numbers, which take ten times as much.
type ring struct {
	limit   int // bytes
	largest int // rows of one origin
	// scattered: in one step few rows of a block move, so that all that comes is put in its place as what is late is.
	scattered bool

	rows   []row
	places map[ident]int
	free   []int
	counts map[mesh.ClusterName]int // rows, by origin
	held   int                      // bytes of rows

	total []records // by place: all that was counted before the step now
	open  []*block  // by place: what was counted in it; nil is nothing
	spare []*block  // for the next step, with nothing in them
	late  []late
	now   int64
	since int64 // what was counted before is dropped
	cut   int64 // the last step in which that was for want of room; 0: never

	frames []frame
	bytes  int // of frames
}

func newRing(limit, largest int) ring {
	return ring{limit: limit, largest: largest, places: map[ident]int{}, counts: map[mesh.ClusterName]int{}}
}

// full tells whether one more row of an origin would take what others need.
func (r *ring) full(origin mesh.ClusterName) bool {
	return r.counts[origin] >= r.largest || r.held >= r.limit/3*2
}

// add counts for a row, which is made if it is new. What was counted in a step that is over is told only once it is settled.
func (r *ring) add(at int64, id ident, origin mesh.ClusterName, text int, v *cells) {
	place, found := r.places[id]
	if !found {
		place = r.place()
		r.rows[place] = row{ident: id, origin: origin, born: r.now, bytes: rowBytes + max(0, text-usualText)}
		r.places[id] = place
		r.counts[origin]++
		r.held += r.rows[place].bytes
	}
	of := &r.rows[place]
	of.last, of.born = r.now, min(of.born, max(at, r.since))
	if at >= r.since {
		for kind, more := range kindsOf(v) {
			of.has[kind] = of.has[kind] || more
		}
	}
	if at < r.now || r.scattered {
		if r.late = append(r.late, late{at, place, *v}); len(r.late) >= mostLate {
			r.settle()
		}
		return
	}
	open := r.open[place/blockRows]
	if open == nil {
		if n := len(r.spare); n > 0 {
			open, r.spare = r.spare[n-1], r.spare[:n-1]
		} else {
			open = &block{}
		}
		r.open[place/blockRows] = open
	}
	for i, n := range v {
		open[place%blockRows].add(i, n)
	}
}

// sum is all that the rows of a block have counted.
func (r *ring) sum(block int) (out block) {
	r.total[block].addTo(&out)
	if open := r.open[block]; open != nil {
		out.add(open)
	}
	return out
}

// late is what was counted in a step that is over, or in this one where it is scattered.
type late struct {
	at    int64
	place int
	cells cells
}

// settle puts what is late into the frames of its time. What is older than the oldest is lost, as that time's other counts are.
func (r *ring) settle() {
	slices.SortFunc(r.late, func(a, b late) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.place, b.place)) })
	for len(r.late) > 0 {
		at, n := r.late[0].at, 0
		f := frame{begin: at, end: at + 1}
		var sum block
		for ; n < len(r.late) && r.late[n].at == at; n++ {
			l := &r.late[n]
			for len(f.ends) < l.place/blockRows {
				f.append(&sum)
				sum = block{}
			}
			for i, c := range l.cells {
				sum[l.place%blockRows].add(i, c)
			}
		}
		f.append(&sum)
		if at >= r.since {
			r.count(&f)
			r.insert(f.clip())
		}
		r.late = r.late[n:]
	}
	r.late = nil
}

// count takes into the totals what a step that is over has counted.
func (r *ring) count(f *frame) {
	for i := range f.ends {
		if more := f.of(i); len(more) > 0 {
			r.total[i] = slices.Clone(merge(nil, r.total[i], more))
		}
	}
}

// insert puts a frame among the others, or into the one that has its time.
func (r *ring) insert(f frame) {
	i, _ := slices.BinarySearchFunc(r.frames, f.end, func(o frame, end int64) int { return cmp.Compare(o.end, end) })
	if i < len(r.frames) && r.frames[i].begin <= f.begin {
		old := r.frames[i]
		f = join([]frame{old, f})
		f.begin, f.end = old.begin, old.end
		r.frames[i], r.bytes = f, r.bytes+f.size()-old.size()
		return
	}
	r.frames, r.bytes = slices.Insert(r.frames, i, f), r.bytes+f.size()
}

// place finds room for a row.
func (r *ring) place() int {
	if n := len(r.free); n > 0 {
		place := r.free[n-1]
		r.free = r.free[:n-1]
		return place
	}
	if len(r.rows)%blockRows == 0 {
		r.total, r.open = append(r.total, nil), append(r.open, nil)
	}
	r.rows = append(r.rows, row{})
	return len(r.rows) - 1
}

// advance goes to a later step; to an earlier one it does nothing.
func (r *ring) advance(now int64) {
	if now <= r.now {
		return
	}
	r.settle() // while its rows are there
	if f := r.present(); len(f.data) > 0 {
		r.count(&f)
		r.frames, r.bytes = append(r.frames, f), r.bytes+f.size()
	}
	r.spare = nil
	for i, b := range r.open {
		if b != nil {
			*b = block{}
			r.spare, r.open[i] = append(r.spare, b), nil
		}
	}
	minute := r.now / 30
	r.now = now
	r.join()
	r.drop()
	if now/30 != minute {
		r.forget()
	}
}

// present is what was counted in the step now.
func (r *ring) present() frame {
	f := frame{begin: r.now, end: r.now + 1, ends: make([]uint32, 0, len(r.open))}
	for _, b := range r.open {
		data := records(f.data)
		if b != nil {
			data = b.encode(data)
		}
		f.push(data)
	}
	return f.clip()
}

// join makes longer frames of those that are no longer kept as they are.
func (r *ring) join() {
	r.joinTo(coarse, fine)
	r.joinTo(coarser, middle)
}

// joinTo makes frames of some steps of all that ended so many ago.
func (r *ring) joinTo(steps, ago int64) {
	for i := 0; i < len(r.frames); i++ {
		begin := r.frames[i].begin / steps * steps
		if begin+steps > r.now-ago {
			return
		}
		if r.frames[i].end-r.frames[i].begin >= steps {
			continue
		}
		j := i
		for ; j < len(r.frames) && r.frames[j].begin < begin+steps; j++ {
			r.bytes -= r.frames[j].size()
		}
		one := join(r.frames[i:j])
		one.begin, one.end = begin, begin+steps
		r.frames = slices.Replace(r.frames, i, j, one)
		r.bytes += one.size()
	}
}

// drop forgets the oldest counts: those beyond the history, and those there is no room for.
func (r *ring) drop() {
	n := 0
	for ; n < len(r.frames) && (r.frames[n].end <= r.now-history || r.held+r.bytes > r.limit); n++ {
		if r.frames[n].end > r.now-history {
			r.cut = r.now
		}
		r.bytes -= r.frames[n].size()
		r.since = r.frames[n].end
	}
	r.frames = slices.Delete(r.frames, 0, n)
}

// forget frees the places of rows that no frame knows any more.
func (r *ring) forget() {
	oldest := r.now
	if len(r.frames) > 0 {
		oldest = r.frames[0].begin
	}
	for i, total := range r.total {
		begin, gone := i*blockRows, uint64(0) // a bit for each row of the block
		for j := range r.rows[begin:min(begin+blockRows, len(r.rows))] {
			old := &r.rows[begin+j]
			if old.ident == (ident{}) || old.last >= oldest {
				continue
			}
			delete(r.places, old.ident)
			if r.counts[old.origin]--; r.counts[old.origin] == 0 {
				delete(r.counts, old.origin)
			}
			r.held -= old.bytes
			*old = row{}
			r.free = append(r.free, begin+j)
			gone |= 1 << j
		}
		if gone == 0 {
			continue
		}
		var left block
		total.read(func(row, column int, n uint64) {
			if gone>>row&1 == 0 {
				left[row][column] = n
			}
		})
		r.total[i] = left.encode(nil)
	}
}
