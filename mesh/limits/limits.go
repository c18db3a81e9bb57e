// Package limits lists everything in a control plane that expires or fills. The list in list.go is the source of the
// warnings of `isthmus check`, of the isthmus_limit_* metrics, of the alert rules and of the manual's table.
//
// To add a limit, add it to the list, return a [Reading] from the part that knows its value, and run
// go test -tags integration ./deploy -run Limits -update.
package limits

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/mesh/health"
)

// Kind says how a limit is reached.
type Kind int

// The kinds of limit.
const (
	Fills Kind = iota
	Expires
	// Stops is for an external service whose access can end without notice, such as Vault's token.
	Stops
)

const (
	// defaultShare is the used share from which a limit warns. quota.Pool.Warning has the same one.
	defaultShare = 0.9
	// lastPart caps Limit.Margin at that part of a lifetime, so that a short-lived certificate warns only if its renewal is late.
	lastPart = 6
)

// Limit is one thing that expires or fills.
type Limit struct {
	// ID is the value of the metrics' label. What names the thing in messages.
	ID, What string
	Kind     Kind
	// Margin is how long before its expiry a limit warns.
	Margin time.Duration
	// Size is the capacity, if it is a constant. Unit is "MiB" for bytes, and empty for a count.
	Size int64
	Unit string
	// Share replaces defaultShare. There is no warning while more than Spare is free, if that is set.
	Share float64
	Spare int64
	// Fatal makes the check fail once the limit is reached. Other limits only warn.
	Fatal bool
	// Check is the ID of the check that reports the limit; empty means ID.
	Check string
	// Worded is true if that check describes this limit in its own words.
	Worded bool
	// Explains is the ID of a check whose failure is only a consequence once this limit is reached.
	Explains string
	// Alert names the limit's own alert, if the general ones do not cover it.
	Alert string
	Fix   string
}

// CheckID returns the ID of the check that reports the limit.
func (l *Limit) CheckID() string { return cmp.Or(l.Check, l.ID) }

// WarnShare returns the used share from which the limit warns.
func (l *Limit) WarnShare() float64 { return cmp.Or(l.Share, defaultShare) }

// Reading is the present value of a limit for one object.
type Reading struct {
	Limit *Limit
	// Object is empty if the limit has only one.
	Object string
	// End and WarnAt are set for a limit that expires, Used and Size for one that fills, and Err for one that has stopped.
	End, WarnAt time.Time
	Used, Size  int64
	Err         error
}

// Until returns the reading of an object that is valid from start to end. start is zero if it is unknown.
func (l *Limit) Until(object string, start, end time.Time) Reading {
	return Reading{Limit: l, Object: object, End: end, WarnAt: end.Add(-min(l.Margin, end.Sub(start)/lastPart))}
}

// Chain returns the reading of the certificate that expires first. There must be one.
func (l *Limit) Chain(object string, chain ...*x509.Certificate) Reading {
	c := slices.MinFunc(chain, byExpiry)
	return l.Until(object, c.NotBefore, c.NotAfter)
}

// Bundle returns the reading of the CA that expires last, because a bundle retains replaced CAs. There must be one.
func (l *Limit) Bundle(object string, cas ...*x509.Certificate) Reading {
	return l.Chain(object, slices.MaxFunc(cas, byExpiry))
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// Count returns the reading of a limit with a constant Size.
func (l *Limit) Count(object string, used int) Reading { return l.Of(object, int64(used), l.Size) }

// Of returns the reading of an object that uses a part of size.
func (l *Limit) Of(object string, used, size int64) Reading {
	return Reading{Limit: l, Object: object, Used: used, Size: size}
}

// Ratio returns the used share. A capacity of 0 is full as soon as it is used.
func (r Reading) Ratio() float64 { return float64(r.Used) / float64(max(r.Size, 1)) }

// Reached reports whether the object has expired, is full or has stopped.
func (r Reading) Reached(now time.Time) bool {
	if r.Limit.Kind == Expires {
		return now.After(r.End)
	}
	return r.Err != nil || r.Ratio() >= 1
}

// Status is the one verdict that checks and alerts share.
func (r Reading) Status(now time.Time) health.Status {
	l := r.Limit
	switch {
	case r.Reached(now) && l.Fatal:
		return health.Fail
	case r.Reached(now), l.Kind == Expires && now.After(r.WarnAt):
		return health.Warn
	case l.Kind == Fills && r.Ratio() >= l.WarnShare() && (l.Spare == 0 || r.Size-r.Used <= l.Spare):
		return health.Warn
	}
	return health.OK
}

// Describe returns the reading as a message.
func (r Reading) Describe(now time.Time) string {
	what := r.Limit.What
	if r.Object != "" {
		what += " (" + r.Object + ")"
	}
	switch {
	case r.Limit.Kind == Stops:
		return fmt.Sprintf("%s: %v", what, r.Err)
	case r.Limit.Kind == Expires && r.Reached(now):
		return what + " expired at " + r.End.UTC().Format(time.RFC3339)
	case r.Limit.Kind == Expires:
		return what + " expires at " + r.End.UTC().Format(time.RFC3339)
	case r.Limit.Unit == mib:
		return fmt.Sprintf("%s: %d of %d MiB in use", what, r.Used>>20, r.Size>>20)
	}
	return fmt.Sprintf("%s: %d of %d in use", what, r.Used, r.Size)
}

// Severity orders the statuses: 0 is ok, 1 warn and 2 fail.
func Severity(s health.Status) int {
	return slices.Index([]health.Status{health.OK, health.Warn, health.Fail}, s)
}

// Worst returns a limit's readings, the most urgent first.
func Worst(l *Limit, readings []Reading, now time.Time) (out []Reading) {
	for _, r := range readings {
		if r.Limit == l {
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b Reading) int {
		return cmp.Or(Severity(b.Status(now))-Severity(a.Status(now)), a.End.Compare(b.End), cmp.Compare(b.Ratio(), a.Ratio()),
			cmp.Compare(a.Object, b.Object))
	})
	return out
}
