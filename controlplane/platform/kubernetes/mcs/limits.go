package mcs

import "isthmus.dev/isthmus/mesh/limits"

// Limits returns the use of cluster IPs and of edge ports.
func (c *Controller) Limits() (readings []limits.Reading) {
	if ports := c.portReading.Load(); ports != nil {
		readings = append(readings, *ports)
	}
	c.ips.mu.Lock()
	defer c.ips.mu.Unlock()
	if !c.ips.measured.IsZero() {
		readings = append(readings, c.ips.held.Reading(limits.ClusterIPs))
	}
	return readings
}
