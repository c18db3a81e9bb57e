package allocate

import "isthmus.dev/isthmus/mesh/limits"

// Limits returns the use of the range without its reserve, and of each exporter's share.
func (t *Table) Limits() []limits.Reading {
	readings := []limits.Reading{limits.VirtualIPs.Of("", int64(len(t.taken)), int64(t.all))}
	for holder, held := range t.held {
		if holder != "" {
			readings = append(readings, limits.VirtualIPs.Of("cluster "+string(holder), int64(held), int64(t.each)))
		}
	}
	return readings
}
