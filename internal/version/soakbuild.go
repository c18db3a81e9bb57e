package version

import "time"

// This file shortens periods of hours and days in the control plane that the soak test links, so that one hour
// covers many of them. In every other build it changes nothing.

// period is a duration that only the linker sets, together with soakPeriod in trust/ca.
var period string

// SoakPeriod returns usual, or the short period of a soak build.
func SoakPeriod(usual time.Duration) time.Duration {
	if short, err := time.ParseDuration(period); err == nil {
		return short
	}
	return usual
}

// IsSoak reports whether this is a soak build.
func IsSoak() bool { return period != "" }
