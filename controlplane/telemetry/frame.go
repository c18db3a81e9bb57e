package telemetry

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"isthmus.dev/isthmus/mesh/traffic"
)

// Columns are what is kept of a row: traffic.Counts as whole numbers, and what of others' counts was not kept.
const (
	colTime     = 0 // in units of 1/timeUnit ms
	colAttempts = 1
	colBuckets  = 2                                    // the first of them
	colBeyond   = colBuckets + len(traffic.Bounds) + 1 // requests that are in no bucket
)

const (
	colOpened = colBeyond + 1 + iota
	colClosed
	colSent
	colReceived
	colDenied
	colUnnamed
	colRefused
	colInterrupted
	colOpen // a gauge, see cells.add
	colWouldDeny
	columns // at most 64, see block.encode
)

// ends tells whether a column counts calls that have ended.
func ends(column int) bool { return column >= colBuckets && column <= colBeyond || column == colClosed }

// timeUnit is how finely times are kept, per millisecond.
const timeUnit = 16

// most is more than can be counted between two reports of one proxy, and little enough that sums stay exact as floats.
const most = 1 << 48

// cells are counts by column.
type cells [columns]uint64

// add adds n to a column. A gauge keeps its highest value.
func (v *cells) add(column int, n uint64) {
	if column == colOpen {
		v[column] = max(v[column], n)
	} else {
		v[column] += n
	}
}

// pack refuses counts that cannot be true: of a counter that has fallen, for example.
func pack(c *traffic.Counts) (v cells, ok bool) {
	var inBuckets uint64
	for i, n := range c.Buckets {
		v[colBuckets+i] = n
		inBuckets += min(n, most)
	}
	v[colBeyond] = c.Requests - min(c.Requests, inBuckets)
	v[colAttempts], v[colOpened], v[colClosed], v[colSent], v[colReceived] = c.Attempts, c.Opened, c.Closed, c.Sent, c.Received
	v[colDenied], v[colInterrupted], v[colOpen], v[colWouldDeny] = c.Denied, c.Interrupted, c.Open, c.WouldDeny
	if !(c.Milliseconds >= 0 && c.Milliseconds < most/timeUnit) {
		return v, false
	}
	v[colTime] = uint64(math.Round(c.Milliseconds * timeUnit))
	for _, n := range v {
		if n > most {
			return v, false
		}
	}
	return v, true
}

func (v *cells) counts() (c traffic.Counts) {
	c.Requests = v[colBeyond]
	for i := range c.Buckets {
		c.Buckets[i] = v[colBuckets+i]
		c.Requests += c.Buckets[i]
	}
	c.Milliseconds = float64(v[colTime]) / timeUnit
	c.Attempts, c.Opened, c.Closed, c.Sent, c.Received = v[colAttempts], v[colOpened], v[colClosed], v[colSent], v[colReceived]
	c.Denied, c.Interrupted, c.WouldDeny = v[colDenied], v[colInterrupted], v[colWouldDeny]
	return c
}

// blockRows is how many rows are encoded, and read, together.
const blockRows = 64

// block is one value for each of blockRows rows.
type block [blockRows]cells

func (b *block) add(o *block) {
	for row := range o {
		for column, n := range o[row] {
			b[row][column] += n
		}
	}
}

// frame is what was counted in some steps. It never changes.
//
// There is a record for each row of a block that has moved, in their order. Nearly all are requests, whose times are in a few neighbouring
// buckets: one byte says which, see spans. Then come the numbers, as uvarints: the sum of times, and each bucket's.
type frame struct {
	begin, end int64    // steps since the epoch; end is not in it
	ends       []uint32 // of each block's records, in data
	data       []byte
}

// How a record begins, if not with the number of a span.
const (
	// skipping has the number of rows that have not moved behind it, and then the record.
	skipping = 255 - iota
	// listing has the bits of the columns that have moved, and by how much.
	listing
	// attempting is about attempts alone.
	attempting
)

// span are neighbouring buckets, the last one included.
type span struct{ first, last uint8 }

const buckets20 = len(traffic.Bounds) + 1

// spans are all there are, spanOf their numbers.
var spans, spanOf = func() (all []span, of [buckets20][buckets20]uint8) {
	for first := range buckets20 {
		for last := first; last < buckets20; last++ {
			of[first][last] = uint8(len(all))
			all = append(all, span{uint8(first), uint8(last)})
		}
	}
	return all, of
}()

const (
	inBuckets = (1<<buckets20 - 1) << colBuckets
	// maxHoles is how many buckets of a span may have nothing: each takes a byte, as the other way to say it does.
	maxHoles = 2
)

// append adds the next block of the frame.
func (f *frame) append(b *block) { f.push(b.encode(f.data)) }

// push takes data that has the records of one more block at its end.
func (f *frame) push(data []byte) { f.data, f.ends = data, append(f.ends, uint32(len(data))) }

// records are those of one block.
type records []byte

// encode appends the records of what has moved in a block.
func (b *block) encode(data records) records {
	quiet := 0
	for row := range b {
		v, moved := &b[row], uint64(0)
		for column, n := range v {
			if n != 0 {
				moved |= 1 << column
			}
		}
		if moved == 0 {
			quiet++
			continue
		}
		if quiet > 0 {
			data = append(data, skipping, byte(quiet))
			quiet = 0
		}
		first, last := bits.TrailingZeros64(moved&inBuckets), bits.Len64(moved&inBuckets)-1
		switch {
		case moved == 1<<colAttempts:
			data = binary.AppendUvarint(append(data, attempting), v[colAttempts])
		case moved&^(inBuckets|1<<colTime) == 0 && moved&inBuckets != 0 && last-first+1-bits.OnesCount64(moved&inBuckets) <= maxHoles:
			data = binary.AppendUvarint(append(data, spanOf[first-colBuckets][last-colBuckets]), v[colTime])
			for _, n := range v[first : last+1] {
				data = binary.AppendUvarint(data, n)
			}
		default:
			data = binary.AppendUvarint(append(data, listing), moved)
			for ; moved != 0; moved &= moved - 1 {
				data = binary.AppendUvarint(data, v[bits.TrailingZeros64(moved)])
			}
		}
	}
	return data
}

// of are the records of one block. A frame has none of rows that there were not yet.
func (f *frame) of(block int) records {
	if block >= len(f.ends) {
		return nil
	}
	begin := uint32(0)
	if block > 0 {
		begin = f.ends[block-1]
	}
	return f.data[begin:f.ends[block]]
}

// read calls cell for all that has moved, and perhaps for what has not, with 0.
func (p records) read(cell func(row, column int, n uint64)) {
	next := func() uint64 {
		if n := p[0]; n < 0x80 {
			p = p[1:]
			return uint64(n)
		}
		value, n := binary.Uvarint(p)
		p = p[n:]
		return value
	}
	for row := 0; len(p) > 0; row++ {
		kind := p[0]
		if p = p[1:]; kind == skipping {
			row += int(p[0])
			kind, p = p[1], p[2:]
		}
		switch kind {
		case attempting:
			cell(row, colAttempts, next())
		case listing:
			for moved := next(); moved != 0; moved &= moved - 1 {
				cell(row, bits.TrailingZeros64(moved), next())
			}
		default:
			cell(row, colTime, next())
			for s, i := spans[kind], spans[kind].first; i <= s.last; i++ {
				cell(row, colBuckets+int(i), next())
			}
		}
	}
}

// addTo adds what they say to a block.
func (p records) addTo(b *block) { p.read(func(row, column int, n uint64) { b[row].add(column, n) }) }

// merge appends the sum of the records of one block. Most blocks have moved in one of several times alone: those are copied.
func merge(data records, all ...records) records {
	all = slices.DeleteFunc(all, func(p records) bool { return len(p) == 0 })
	switch len(all) {
	case 0:
		return data
	case 1:
		return append(data, all[0]...)
	}
	var sum block
	for _, p := range all {
		p.addTo(&sum)
	}
	return sum.encode(data)
}

// join makes one frame of several that follow each other.
func join(frames []frame) frame {
	out := frame{begin: frames[0].begin, end: frames[len(frames)-1].end}
	blocks, size := 0, 0
	for _, f := range frames {
		blocks, size = max(blocks, len(f.ends)), max(size, len(f.data))
	}
	out.ends, out.data = make([]uint32, 0, blocks), make([]byte, 0, size)
	all := make([]records, len(frames))
	for i := range blocks {
		for j := range frames {
			all[j] = frames[j].of(i)
		}
		out.push(merge(out.data, all...))
	}
	return out.clip()
}

// clip gives back the memory that a frame has not come to need.
func (f frame) clip() frame {
	f.data = slices.Clone(f.data)
	return f
}

// size is how many bytes it takes.
func (f *frame) size() int { return cap(f.data) + 4*cap(f.ends) + frameBytes }

// frameBytes is the frame itself.
const frameBytes = 64
