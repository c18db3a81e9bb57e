package installation

// DNS describes whether the cluster's DNS server is configured for the zone clusterset.local.
type DNS struct {
	// Configured is set if its configuration has the zone.
	Configured bool
	// Obstacle is why Isthmus cannot add the zone, with a hint; nil if it can.
	Obstacle error
	// Manual is what an administrator must add, in several lines.
	Manual string
}
