package selfmetrics

import "isthmus.dev/isthmus/mesh/limits"

var limitLabel = []string{"limit"}

// eachLimit calls of with the most urgent reading of every limit that has one. Objects are no label: users choose their names.
func eachLimit(of func(*Facts, limits.Reading, emit)) func(*Facts, emit) {
	return func(f *Facts, emit emit) {
		for _, l := range limits.All {
			if worst := limits.Worst(l, f.Limits, f.Now); len(worst) > 0 {
				of(f, worst[0], emit)
			}
		}
	}
}

func limitStatus(f *Facts, r limits.Reading, emit emit) {
	emit(float64(limits.Severity(r.Status(f.Now))), r.Limit.ID)
}

func limitExpiry(_ *Facts, r limits.Reading, emit emit) { at(r.End, emit, r.Limit.ID) }

func limitUsage(_ *Facts, r limits.Reading, emit emit) {
	if r.Limit.Kind == limits.Fills {
		emit(r.Ratio(), r.Limit.ID)
	}
}
