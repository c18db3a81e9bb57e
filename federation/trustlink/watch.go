package trustlink

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/bundle"
)

// How often endpoints are asked.
const (
	usual    = 5 * time.Minute // where the bundle does not say, as SPIFFE has it
	soonest  = time.Second
	longest  = time.Hour
	tryAgain = 2 * time.Second // after the first failure; then twice as long each time
)

// Roots of a link travel to every member in a document of their own. Somebody who changes them all the time has no more than a few
// of these, and then one in a while.
const (
	changesAtOnce = 5
	changesEvery  = 10 * time.Minute
)

// State says how a link is. The values are stable.
type State string

// The states.
const (
	Proposed State = "proposed" // its endpoint has not answered yet: nobody trusts its roots
	Linked   State = "linked"
	Stale    State = "stale"   // its endpoint does not answer any more; the roots of last time are trusted
	Refused  State = "refused" // its endpoint answers with what is not taken; the roots of last time are trusted
)

// CodeNothingOffered is the code of an error about accepting what nobody offers.
const CodeNothingOffered = "nothing_offered"

// Watched is what a link's endpoint has said since somebody asks it. It is immutable, but for its limit.
type Watched struct {
	endpoint string // whose answers these are: there may be another link of that name by now
	asked    time.Time
	wait     time.Duration // until it is asked again
	// Answered is when it last answered with roots that are those of the document now; zero: not yet.
	Answered time.Time
	refresh  time.Duration
	// Err is why the last answer is not taken, or none came; nil: it was.
	Err error
	// Offered are roots that only a person can accept.
	Offered *bundle.Bundle
	changes *rate.Limiter
}

// Of is w if it is about this link, and else about nothing yet.
func (w *Watched) Of(l *document.Link) *Watched {
	if at := l.Endpoint + " " + string(l.Bundle.TrustDomain); w == nil || w.endpoint != at {
		return &Watched{endpoint: at, refresh: usual, changes: rate.NewLimiter(rate.Every(changesEvery), changesAtOnce)}
	}
	return w
}

// Due is when the endpoint is to be asked.
func (w *Watched) Due() time.Time { return w.asked.Add(w.wait) }

// Take decides what becomes of an answer, or of the error that came in its place. If take is true, the document is to have the
// roots of b.
func (w *Watched) Take(l *document.Link, b *bundle.Bundle, err error, now time.Time) (next *Watched, take bool) {
	n := *w
	n.asked, n.Err, n.Offered = now, err, nil
	if err == nil {
		n.refresh = bounded(b.Refresh)
		n.wait = n.refresh
		if err = Follows(l, b); err != nil {
			n.Err, n.Offered = err, b
			return &n, false
		}
		if take = l.Confirmed.IsZero() || b.Hash() != l.Bundle.Hash(); take && !n.changes.AllowN(now, 1) {
			n.Err = hint.Wrapf(fmt.Errorf("link %q: its root CAs change too often", l.Name), "the latest root CAs are applied within %s; ask the operator of that trust domain why its root CAs change so often", changesEvery)
			return &n, false
		}
		n.Answered = now
		return &n, take
	}
	if w.Err == nil {
		n.wait = 0
	}
	n.wait = min(max(tryAgain, 2*n.wait), n.refresh)
	return &n, false
}

func bounded(refresh time.Duration) time.Duration {
	if refresh <= 0 {
		return usual
	}
	return min(max(refresh, soonest), longest)
}

// Follows says why b cannot take the place of the link's roots by itself. A trust domain replaces one root after the other: who
// has none of those that are known may be somebody else in its place.
func Follows(l *document.Link, b *bundle.Bundle) error {
	if slices.ContainsFunc(b.Roots, func(c *x509.Certificate) bool {
		return slices.ContainsFunc(l.Bundle.Roots, func(o *x509.Certificate) bool {
			return bytes.Equal(c.RawSubjectPublicKeyInfo, o.RawSubjectPublicKeyInfo)
		})
	}) {
		return nil
	}
	var offered []string
	for _, c := range b.Roots {
		offered = append(offered, mesh.RootID(sha256.Sum256(c.RawSubjectPublicKeyInfo)).String())
	}
	err := fmt.Errorf("link %q: the bundle endpoint returned only unknown root CAs: %s", l.Name, strings.Join(offered, ", "))
	err = hint.Code(err, "roots_unknown")
	return hint.Wrapf(err, "confirm these IDs (prefixes of the SHA-256 hash of each public key) with the operator of that trust domain, then run isthmus federation link accept %s", l.Name)
}

// State says how the link is.
func (w *Watched) State(l *document.Link, now time.Time) State {
	switch {
	case w.Err != nil && !errors.Is(w.Err, ErrUnreached):
		return Refused
	case l.Confirmed.IsZero():
		return Proposed
	case w.Err != nil && now.Sub(later(w.Answered, l.Confirmed)) > bundle.StaleAfter*w.refresh:
		return Stale
	}
	return Linked
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Accepted are the roots that a person accepts: those offered, or for a link whose endpoint has not answered yet those that were
// given with it.
func (w *Watched) Accepted(l *document.Link) (*bundle.Bundle, error) {
	switch {
	case w.Offered != nil:
		return w.Offered, nil
	case l.Confirmed.IsZero():
		return &l.Bundle, nil
	}
	err := hint.Code(fmt.Errorf("link %q: there are no new root CAs to accept", l.Name), CodeNothingOffered)
	return nil, hint.Wrap(err, "the root CAs of the linked trust domain are already trusted; see isthmus federation link list")
}

// Settled is w after its roots were accepted: the endpoint is asked again at once.
func (w *Watched) Settled() *Watched {
	n := *w
	n.asked, n.Err, n.Offered = time.Time{}, nil, nil
	return &n
}
