package limits

import (
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

// maxNamed is how many objects of one limit a check names.
const maxNamed = 3

// Merge returns checks with a warning for every limit that is near or reached. Each cause appears once: a limit joins
// the check that has its ID, and adds nothing if that check already reports it.
func Merge(checks []health.Check, readings []Reading, now time.Time) []health.Check {
	checks = slices.Clone(checks)
	for _, l := range All {
		worst := slices.DeleteFunc(Worst(l, readings, now), func(r Reading) bool { return r.Status(now) == health.OK })
		if len(worst) == 0 {
			continue
		}
		if l.Explains != "" && worst[0].Reached(now) {
			checks = slices.DeleteFunc(checks, func(c health.Check) bool { return c.ID == l.Explains && c.Status != health.OK })
		}
		var messages []string
		for _, r := range worst {
			messages = append(messages, r.Describe(now))
		}
		own := health.Check{ID: l.CheckID(), Status: worst[0].Status(now), Message: hint.Several(messages, maxNamed), Hint: l.Fix}
		switch i := slices.IndexFunc(checks, func(c health.Check) bool { return c.ID == own.ID }); {
		case i < 0:
			checks = append(checks, own)
		case checks[i].Status == health.OK:
			checks[i] = own
		case !l.Worded:
			checks[i] = join(checks[i], own)
		}
	}
	return checks
}

// join returns one check with both messages, and the status and hint of the graver one.
func join(a, b health.Check) health.Check {
	if Severity(b.Status) > Severity(a.Status) {
		a, b = b, a
	}
	a.Message += "; " + b.Message
	return a
}
