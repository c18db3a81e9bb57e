package xdsserver

import (
	"slices"
	"time"

	"isthmus.dev/isthmus/xds"
)

// course follows one proxy from a change of what it is to have to its acknowledgement. What it asks for by itself, as when it
// connects, is no change. Owned by its stream.
type course struct {
	looked time.Time // when there may have been a change that nothing was observed of yet; zero: there was none
	since  time.Time // of the oldest change that is not acknowledged; zero: there is none
}

// changed notes that the proxy may have to have something else.
func (c *course) changed(now time.Time) { c.looked = now }

// observed notes how far the proxy is, and how long it took if it has just arrived.
func (c *course) observed(types []xds.TypeStatus, now time.Time) (took time.Duration, arrived bool) {
	behind := slices.ContainsFunc(types, func(t xds.TypeStatus) bool { return !t.Synced })
	switch {
	case behind && c.since.IsZero():
		c.since = c.looked
	case !behind && !c.since.IsZero():
		took, arrived, c.since = now.Sub(c.since), true, time.Time{}
	}
	c.looked = time.Time{}
	return took, arrived
}
