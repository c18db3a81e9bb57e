package telemetry

import "isthmus.dev/isthmus/mesh/limits"

// Limits returns the series that each cluster has caused. A ring whose memory is used up first has room for fewer.
func (s *Store) Limits() (readings []limits.Reading) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, r := range []*ring{&s.own, &s.others} {
		if rows := int64(len(r.places)); r.held > 0 {
			readings = append(readings, limits.MetricSeries.Of("", rows, rows*int64(r.limit/3*2)/int64(r.held)))
		}
		for origin, rows := range r.counts {
			readings = append(readings, limits.MetricSeries.Of("cluster "+string(origin), int64(rows), int64(r.largest)))
		}
	}
	return readings
}
