package rule

import "isthmus.dev/isthmus/mesh"

// Locality is what a rule says of where requests go, in place of the order of zones and clusters. Of Failover, Distribute and
// Priority one is there at most.
type Locality struct {
	Origin
	// Disabled puts all endpoints, wherever they are, in one rank.
	Disabled bool
	// Failover maps a region to the region to try next.
	Failover map[string]string
	// Distribute shares the requests of callers in an area among areas; no two From overlap.
	Distribute []Distribution
	// Priority ranks endpoints by where they are: the first rank has all of these, the next all but the last, and so on.
	Priority []Near
	// SpreadZones puts all endpoints of the client's cluster in one rank, where Distribute and Priority do not apply.
	SpreadZones bool
	// Inherited is set if the order is a default, and neither the host's localityLbSetting nor its Service's request.
	Inherited bool
}

// Area is a region, or a zone of it; what is empty is any.
type Area struct{ Region, Zone string }

// Has tells whether something is in the area.
func (p Area) Has(at mesh.Locality) bool {
	return (p.Region == "" || p.Region == at.Region) && (p.Zone == "" || p.Zone == at.Zone)
}

// Overlaps tells whether something may be in both.
func (p Area) Overlaps(o Area) bool {
	return (p.Region == "" || o.Region == "" || p.Region == o.Region) && (p.Zone == "" || o.Zone == "" || p.Zone == o.Zone)
}

// Distribution is for the callers in an area; no two areas of To overlap.
type Distribution struct {
	From Area
	To   []Share
}

// Share of an area, in percent.
type Share struct {
	Area
	Percent uint32
}

// Near is a label that says where an endpoint is ([mesh.IsTopology]). It has to have the value, or the caller's if that is empty.
type Near struct{ Label, Value string }

// Mixes tells whether endpoints of several clusters may share a rank, or be in any order.
func (l *Locality) Mixes() bool {
	return l != nil && (l.Disabled || len(l.Distribute) > 0 || len(l.Priority) > 0)
}

// Shares are those of the requests of a caller somewhere; nil where nothing is said of it.
func (l *Locality) Shares(caller mesh.Locality) []Share {
	if l == nil || l.Disabled {
		return nil
	}
	for _, d := range l.Distribute {
		if d.From.Has(caller) {
			return d.To
		}
	}
	return nil
}

// Behind is how many ranks an endpoint is behind the first, for a caller.
func (l *Locality) Behind(from mesh.ClusterName, caller mesh.Locality, in mesh.ClusterName, at mesh.Locality) int {
	for i, near := range l.Priority {
		want := near.Value
		if want == "" {
			want = value(near.Label, from, caller)
		}
		if value(near.Label, in, at) != want {
			return len(l.Priority) - i
		}
	}
	return 0
}

// value of a label that says where something is.
func value(label string, c mesh.ClusterName, at mesh.Locality) string {
	switch label {
	case mesh.LabelRegion:
		return at.Region
	case mesh.LabelZone:
		return at.Zone
	}
	return string(c)
}
