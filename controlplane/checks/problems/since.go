package problems

import (
	"slices"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// precision is how far apart two observations of one instant may be.
	precision = 15 * time.Second
	// bin is the period in which a share of harmed calls is taken.
	bin = 10 * time.Second
)

// date sets when each symptom began, and when it last occurred.
func date(symptoms []*symptom, w telemetry.Window, now time.Time) {
	of, all, harmed := map[stat.Service][]*symptom{}, map[stat.Service][]telemetry.Sample{}, map[*symptom][]telemetry.Sample{}
	for _, s := range symptoms {
		of[s.service] = append(of[s.service], s)
	}
	for r, samples := range w.Samples(func(s *traffic.Series) bool { return of[destinationOf(s)] != nil }) {
		name := destinationOf(&r.Series)
		all[name] = append(all[name], samples...)
		for _, s := range of[name] {
			if s.shownBy(r, w.Self) {
				harmed[s] = append(harmed[s], samples...)
			}
		}
	}
	for _, s := range symptoms {
		s.first, s.last = run(harmed[s], all[s.service], now)
	}
}

// shownBy reports whether a row counts calls with these signs.
func (s *signs) shownBy(r *telemetry.Row, self mesh.ClusterName) bool {
	switch {
	case r.Source.Cluster != s.from || r.Destination.Cluster != s.to:
		return false
	case r.Denial.Reason != "":
		return string(r.Denial.Reason) == s.reason && r.Denial.Policy == s.scope
	case s.denied: // another cluster reports only while its metrics are queried, but this cluster's clients see its responses
		return r.From == self && s.to != self && (r.Code == 403 || r.GRPC == "7")
	}
	if !r.Failed() {
		return false
	}
	reason := stat.ReasonOf(r, self)
	return reason == stat.ReasonUnreported || classOf(reason) == classOf(s.reason)
}

// run returns the first and the last of the harmed samples that lead up to now without a pause of over a minute. It ignores
// the times with less than a tenth of the last minute's highest share, so that occasional errors do not backdate an outage.
func run(harmed, all []telemetry.Sample, now time.Time) (first, last time.Time) {
	sum := func(samples []telemetry.Sample) map[time.Time]float64 {
		out := map[time.Time]float64{}
		for _, s := range samples {
			out[s.At.Truncate(bin)] += float64(s.Ended + s.Denied)
		}
		return out
	}
	shares, calls, peak := sum(harmed), sum(all), 0.0
	for at := range shares {
		shares[at] /= calls[at]
		if now.Sub(at) <= time.Minute+bin {
			peak = max(peak, shares[at])
		}
	}
	slices.SortFunc(harmed, func(a, b telemetry.Sample) int { return b.At.Compare(a.At) })
	earliest := now.Add(-time.Minute - precision)
	for _, s := range harmed {
		if s.At.After(earliest) && shares[s.At.Truncate(bin)] >= peak/10 {
			first, earliest = s.At, s.At.Add(-time.Minute-time.Second)
			if last.IsZero() {
				last = s.At
			}
		}
	}
	return first, last
}

// episode is a time during which a problem was listed. since is zero if its start is unknown.
type episode struct{ since, until time.Time }

// since returns the start of the problem that has a key at a time, in Unix milliseconds, or 0. Metrics get coarser with age, so
// the first result of find for an episode is kept for all lists, of the present and the past. find may return zero. It needs mu.
func (l *List) since(key any, now time.Time, find func() time.Time) int64 {
	all := l.episodes[key]
	during := func(t time.Time) int {
		return slices.IndexFunc(all, func(e episode) bool { return t.After(e.since.Add(-precision)) && t.Before(e.until.Add(precision)) })
	}
	i := during(now)
	if i < 0 {
		start := find()
		switch {
		case !start.IsZero():
			i = during(start)
		case now.Before(l.made):
			return 0
		case now.Sub(l.made) <= precision: // the previous list lacked it
			start = now
		default:
			i = slices.IndexFunc(all, func(e episode) bool { return e.until.Equal(l.made) })
		}
		if i < 0 {
			i, all = len(all), append(all, episode{start, now})
		}
	}
	if now.After(all[i].until) {
		all[i].until = now
	}
	l.episodes[key] = all
	if all[i].since.IsZero() {
		return 0
	}
	return all[i].since.UnixMilli()
}
