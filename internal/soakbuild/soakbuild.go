// Package soakbuild shortens periods of hours and days in the control plane that the soak test links, so that one hour
// covers many of them. In every other build it changes nothing.
package soakbuild

import "time"

// period is a duration that only the linker sets, together with soakPeriod in trust/ca.
var period string

// Period returns usual, or the short period of a soak build.
func Period(usual time.Duration) time.Duration {
	if short, err := time.ParseDuration(period); err == nil {
		return short
	}
	return usual
}

// Enabled reports whether this is a soak build.
func Enabled() bool { return period != "" }
