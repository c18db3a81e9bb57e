package authority

import (
	"context"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/bundle"
	"isthmus.dev/isthmus/trust/rotation"
)

// leadAgain is the pause after a step that failed.
const leadAgain = time.Second

// Course is how the newest rotation went that this control plane has led. It is immutable.
type Course struct {
	ID       string
	From, To mesh.RootID
	Phases   []Took
	// Drained is how long phases waited for nothing but handshakes that might have been under way.
	Drained time.Duration
	// Lost are those that a deadline did not wait for.
	Lost []rotation.Waiting
	// Over: it has ended, Undone: with the old root.
	Over, Undone bool
}

// Took is how long a phase lasted, and how long of it nothing but its gate held it up.
type Took struct {
	Phase       rotation.Phase
	Whole, Gate time.Duration
}

// Run takes the rotation of the root on from phase to phase, wherever it stands, as long as this cluster is the
// authority.
func (c *Controller) Run(ctx context.Context) error {
	reports, own, documents := c.config.Subscribers.Heard(ctx), c.config.Reported(ctx), c.membership.Roster().Watch(ctx)
	var lead leader
	for open := true; open; {
		timer := time.NewTimer(c.lead(&lead, time.Now()))
		select {
		case _, open = <-reports:
		case _, open = <-own:
		case _, open = <-documents:
		case <-timer.C:
		case <-ctx.Done():
			open = false
		}
		timer.Stop()
	}
	return nil
}

// lead does what is due, and says how long there is nothing to do unless something changes.
func (c *Controller) lead(l *leader, now time.Time) time.Duration {
	authority, d := c.membership.Authority(), c.membership.Roster().Current()
	if authority == nil || d == nil {
		return time.Hour
	}
	gate, members := c.judge(now)
	c.course.Store(l.watch(d.Order(), gate, now))
	if d.Rotation == nil {
		return time.Hour
	}
	if c.membership.Unconfirmed() {
		return leadAgain
	}
	if gate.Open && !d.Order().Paused(gate) {
		if err := authority.Advance(d, nextKeys(members)); err != nil {
			c.config.Log.Error("cannot advance the root CA rotation, retrying", "phase", d.Order().Phase().String(), "err", err)
			return leadAgain
		}
		return 0
	}
	if wait := gate.Look.Sub(now); wait > 0 {
		return min(wait, time.Hour)
	}
	return time.Hour
}

// Rotate begins a rotation of the root, which then goes on by itself; see [membership.Authority.Rotate].
func (c *Controller) Rotate(user audit.User, r rotation.Rotation) (*rotation.Rotation, error) {
	authority, err := Require(c.membership, user, "trust rotate")
	if err != nil {
		return nil, err
	}
	if err := authority.CheckKept(r.Forced); err != nil {
		return nil, err
	}
	return authority.Rotate(r)
}

// Resume ends a pause of the rotation.
func (c *Controller) Resume(user audit.User, deadline time.Time) error {
	a, err := Require(c.membership, user, "trust resume")
	if err != nil {
		return err
	}
	return a.Resume(deadline)
}

// Abort undoes the rotation, or begins to.
func (c *Controller) Abort(user audit.User) error {
	a, err := Require(c.membership, user, "trust abort")
	if err != nil {
		return err
	}
	if err := c.Undoable(time.Now()); err != nil {
		return err
	}
	return a.Abort()
}

// Undoable says why a rotation cannot be undone now. One that an earlier authority began may have gone further than the one
// knows that was restored: as long as a member has not been heard since, or has not followed, undoing could end the trust in
// certificates that are in use.
func (c *Controller) Undoable(now time.Time) error {
	d := c.membership.Roster().Current()
	if d == nil || !c.membership.Roster().Inherited() {
		return nil
	}
	reports := c.config.Reports()
	var behind []mesh.ClusterName
	for _, m := range d.Members {
		if r := reports[m.Name].Report; r == nil || r.Document.Term != d.Version.Term {
			behind = append(behind, m.Name)
		}
	}
	for _, w := range c.Gate(now).Waiting {
		if _, member := d.Member(w.Cluster); !member {
			continue // a link, which knows the root that signs again
		}
		if w.Reason != rotation.Recovery && w.Reason != rotation.OldCatalogue && !slices.Contains(behind, w.Cluster) {
			behind = append(behind, w.Cluster)
		}
	}
	if len(behind) == 0 {
		return nil
	}
	err := fmt.Errorf("cannot abort rotation %s: it started under the previous authority and may have advanced further in %s, from which there is no current report", d.Rotation.ID, names(behind))
	return hint.Code(hint.Wrapf(err, "bring these clusters back online, or evict them: isthmus cluster evict %s; they are needed only to abort the rotation, not to complete it", behind[0]), "members_unheard")
}

// Gate says whom the present phase waits for; zero without a rotation. On a member it knows of this cluster alone.
func (c *Controller) Gate(now time.Time) rotation.Gate {
	gate, _ := c.judge(now)
	return gate
}

// judge is Gate with what it has looked at.
func (c *Controller) judge(now time.Time) (rotation.Gate, []rotation.Member) {
	roster := c.membership.Roster()
	d, began := roster.Current(), roster.Began()
	if d == nil || d.Rotation == nil {
		return rotation.Gate{}, nil
	}
	reports := c.config.Reports()
	self, _ := c.membership.Self()
	var members []rotation.Member
	for _, m := range d.Members {
		r, connected := reports[m.Name]
		known := rotation.Member{Name: m.Name, Connected: connected || m.Name == self, Heard: c.config.Subscribers.Gone(m.Name), Keyless: d.Certified(&m) == [32]byte{}}
		if known.Heard.IsZero() {
			known.Heard = c.since
		}
		if r.Report != nil && r.Report.Document.Compare(began.Version) >= 0 {
			known.Report = &r.Report.Report
		}
		if known.Connected || c.membership.IsAuthority() {
			members = append(members, known)
		}
	}
	for _, l := range d.Links {
		if !l.Confirmed.IsZero() {
			members = append(members, rotation.Member{Name: l.Name, Follows: d.Rotation.Started.Add(bundle.FollowsWithin)})
		}
	}
	order := d.Order()
	if from, ok := d.Root(d.Rotation.From[:]); ok && !d.Rotation.Forced {
		order.Unbridged = from.Cross().OmitsBridge(Needs(d.Document, from).Levels)
	}
	gate := order.Gate(began.Issued, members, now)
	if why := c.unkept(d, reports); why != "" {
		gate = gate.Unkept(d.Authority().Name, why)
	}
	return awaitCross(d, gate, now), members
}

// nextKeys are the next keys that members have reported.
func nextKeys(members []rotation.Member) map[mesh.ClusterName][32]byte {
	out := map[mesh.ClusterName][32]byte{}
	for _, m := range members {
		if m.Report != nil && m.Report.NextKey != [32]byte{} {
			out[m.Name] = m.Report.NextKey
		}
	}
	return out
}

// Course is how the newest rotation went; nil if this control plane has led none.
func (c *Controller) Course() *Course { return c.course.Load() }

// leader remembers what it saw of a rotation. It is owned by Run.
type leader struct {
	course        *Course
	began, opened time.Time // of the present phase, and when its gate opened; zero: not yet
	looked        time.Time
	order         rotation.Order
	draining      bool // at the last look nothing else was waited for
}

// watch notes how far the rotation is and gives its course.
func (l *leader) watch(o rotation.Order, gate rotation.Gate, now time.Time) *Course {
	if o.Rotation == nil && (l.course == nil || l.course.Over) {
		return l.course
	}
	next := &Course{}
	if l.course != nil && (o.Rotation == nil || o.Rotation.ID == l.course.ID) {
		*next = *l.course
	} else {
		*next, l.order, l.began, l.draining = Course{ID: o.Rotation.ID, From: o.Rotation.From, To: o.Rotation.To}, o, now, false
	}
	if l.draining {
		next.Drained += now.Sub(l.looked)
	}
	if o.Phase() != l.order.Phase() {
		gateTook := now.Sub(l.began)
		if !l.opened.IsZero() {
			gateTook = l.opened.Sub(l.began)
		}
		next.Phases = append(next.Phases[:len(next.Phases):len(next.Phases)], Took{Phase: l.order.Phase(), Whole: now.Sub(l.began), Gate: gateTook})
		next.Over = o.Rotation == nil
		next.Undone = next.Over && o.Signer() == l.order.Rotation.From
		l.began, l.opened = now, time.Time{}
	}
	if gate.Open && l.opened.IsZero() {
		l.opened = now
	}
	if gate.Late && !o.Paused(gate) {
		next.Lost = gate.Waiting
	}
	l.order, l.looked, l.course = o, now, next
	l.draining = !gate.Open && len(gate.Waiting) > 0
	for _, w := range gate.Waiting {
		l.draining = l.draining && w.Reason == rotation.Draining
	}
	return next
}
