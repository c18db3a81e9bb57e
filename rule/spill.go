package rule

// This file holds the settings that let traffic leave the nearest endpoints while some of them still serve.

// DefaultSpillThreshold is the threshold where none is set, in percent. It applies only within a region.
const DefaultSpillThreshold = 50

// Spill are those of one object. The zero value sets nothing.
type Spill struct {
	// Threshold is the percentage of ready pods below which a priority shares its traffic with the next. 0 never shares.
	Threshold    uint8
	HasThreshold bool
	// OnLoad sends the requests that the nearest pods cannot keep up with to the next priority.
	OnLoad    bool
	HasOnLoad bool
}

// Over returns these settings, and those of below where these set nothing.
func (s Spill) Over(below Spill) Spill {
	if !s.HasThreshold {
		s.Threshold, s.HasThreshold = below.Threshold, below.HasThreshold
	}
	if !s.HasOnLoad {
		s.OnLoad, s.HasOnLoad = below.OnLoad, below.HasOnLoad
	}
	return s
}
