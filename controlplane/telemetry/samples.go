package telemetry

import (
	"iter"
	"time"

	"isthmus.dev/isthmus/mesh/traffic"
)

// Sample is what one series counted in a period of 2 s, or of up to 20 s if it is older than two minutes.
type Sample struct {
	At            time.Time // the middle of the period
	Ended, Denied uint64
}

// Samples returns the window's history of each wanted series, oldest first. The rows have no counts, and [Window.Only] does
// not apply. A window from Prometheus has no samples.
func (w Window) Samples(wanted func(*traffic.Series) bool) iter.Seq2[*Row, []Sample] {
	return func(yield func(*Row, []Sample) bool) {
		for _, v := range w.views {
			for first := 0; first < len(v.idents); first += blockRows {
				for place, samples := range v.samples(first, w.epoch, wanted) {
					if len(samples) == 0 {
						continue
					}
					if id := &v.idents[first+place]; !yield(&Row{From: id.from.Value(), Series: id.series()}, samples) {
						return
					}
				}
			}
		}
	}
}

// samples reads the block of rows that begins at first, unless none of them is wanted.
func (v *view) samples(first int, epoch time.Time, wanted func(*traffic.Series) bool) (out [blockRows][]Sample) {
	var chosen [blockRows]bool
	var series traffic.Series
	for place, id := range v.idents[first:min(first+blockRows, len(v.idents))] {
		if id != (ident{}) && !id.lost() {
			series = id.series()
			chosen[place] = wanted(&series)
		}
	}
	if chosen == [blockRows]bool{} {
		return out
	}
	for i := range v.frames {
		f := &v.frames[i]
		var counted [blockRows]Sample
		f.of(first / blockRows).read(func(place, column int, n uint64) {
			if ends(column) {
				counted[place].Ended += n
			} else if column == colDenied {
				counted[place].Denied += n
			}
		})
		for place, sample := range counted {
			if chosen[place] && sample.Ended+sample.Denied > 0 {
				sample.At = epoch.Add(time.Duration(f.begin+f.end) * step / 2)
				out[place] = append(out[place], sample)
			}
		}
	}
	return out
}
