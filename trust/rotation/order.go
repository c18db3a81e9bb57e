// Package rotation replaces the root of trust of a federation by another one while everybody goes on.
//
// All of a rotation stands in an [Order], which the federation document carries: whoever is the authority goes on with
// it. What clusters report ([Member]) and the time decide whether its present phase may end ([Order.Gate]); the next
// phase ([Order.Next]) is the next document. Receivers take no other change of roots ([Follows]). With A the old root, B
// the new one, and * the one that signs:
//
//	idle {A*} → distribute {A*,B} → canary, switch, soak {A,B*} → retire {B*} → idle
//
// Aborted before anybody signs with B it is idle {A*} at once; later, rollback {A*,B} comes before; after retire there is
// only the way on. The epoch grows by one whenever the root that signs is another.
//
// Who may have A's key may have those of intermediates, too. A forced rotation replaces them, so its distribute has two parts:
// clusters make their next keys and report them; then the document names them all, and verifiers take both before anybody shows
// one. B certifies next keys alone: a cluster that has none joins again.
//
// The package is pure: values in, values out.
//
//	order.go   what a document says, and what can be asked of it
//	follows.go which changes receivers take
//	gate.go    whom a phase waits for
package rotation

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// State is what a root may do.
type State int

// The states.
const (
	Trusted State = iota // verified by, and signs nothing
	Signs
	Tainted // as Trusted; its key may be in other hands, so that nothing new may rest on it
)

// Root is one root of trust.
type Root struct {
	ID    mesh.RootID
	State State
}

// Phase of a rotation.
type Phase int

// The phases in their order; Rollback leads back to Idle.
const (
	Idle       Phase = iota
	Distribute       // everybody is to trust the new root, too
	Keys             // and, in a forced rotation, the next keys of intermediates
	Canary           // the new root signs for the canaries
	Switch           // and for everybody
	Soak             // nothing in use is signed by the old one; going back is still cheap
	Retire           // the old one is not trusted any more
	Rollback         // the old one signs again
)

var names = map[Phase]string{
	Idle: "idle", Distribute: "distribute", Keys: "distribute", Canary: "switch", Switch: "switch", Soak: "soak", Retire: "retire", Rollback: "rollback",
}

// String is how people see a phase: that of the canaries is a part of the switch, that of the keys one of distribute.
func (p Phase) String() string { return names[p] }

// ParsePhase reads one of the phases that a rotation can pause after.
func ParsePhase(s string) (Phase, error) {
	for _, p := range []Phase{Distribute, Switch, Soak} {
		if s == p.String() {
			return p, nil
		}
	}
	return Idle, hint.Wrap(fmt.Errorf("a rotation cannot pause after %q", s), "choose distribute, switch or soak")
}

// Rotation is one that is under way. It is immutable.
type Rotation struct {
	ID       string
	Phase    Phase
	From, To mesh.RootID
	// Forced: the old root may be in other hands. It is tainted as soon as the new one signs.
	Forced  bool
	Started time.Time
	// Deadline is when the rotation goes on without those it waits for; zero: never.
	Deadline time.Time
	// PauseAfter is the phase that is not left before somebody says so; Idle: none.
	PauseAfter Phase
	// Canaries are the clusters that the new root signs for first.
	Canaries []mesh.ClusterName
	// Soak is how long Canary and Soak last at least.
	Soak time.Duration
	// ForwardOnly: it is not undone any more. Somebody may have gone further than the authority knows that was restored.
	ForwardOnly bool
	// KeyID selects how the new root's key identifier is computed: "sha1", "sha256", or "" for the method of the old
	// root. It is read when the rotation begins, and is not stored.
	KeyID string
}

// Order is what a document says of roots. It is immutable.
type Order struct {
	// Epoch is how often another root has begun to sign.
	Epoch    uint64
	Roots    []Root
	Rotation *Rotation // nil: none
	// Unbridged means that some workloads will not present the bridge certificate. Only [Order.Gate] reads it, and it is not stored.
	Unbridged bool
}

// Phase of the rotation; Idle if there is none.
func (o Order) Phase() Phase {
	if o.Rotation == nil {
		return Idle
	}
	return o.Rotation.Phase
}

// Signer is the root that signs.
func (o Order) Signer() mesh.RootID {
	for _, r := range o.Roots {
		if r.State == Signs {
			return r.ID
		}
	}
	return mesh.RootID{} // not in a checked order
}

// Issuer is the root that signs for a cluster, and the epoch of what it then issues: while only the canaries have changed,
// the others stay where they were.
func (o Order) Issuer(c mesh.ClusterName) (mesh.RootID, uint64) {
	if r := o.Rotation; o.Phase() == Canary && !slices.Contains(r.Canaries, c) {
		return r.From, o.Epoch - 1
	}
	return o.Signer(), o.Epoch
}

// Unsigned tells whether the new root has signed nothing yet.
func (o Order) Unsigned() bool { return o.Phase() == Distribute || o.Phase() == Keys }

// Rekeys tells whether intermediates are given other keys, and the present ones are still good.
func (o Order) Rekeys() bool { return o.Rotation != nil && o.Rotation.Forced && o.Phase() != Retire }

// AsksKeys tells whether every cluster is to make the next key of its intermediate, and report it.
func (o Order) AsksKeys() bool { return o.Rekeys() && o.Phase() == Distribute }

// Abortable tells whether the rotation can be undone: until the old root is retired, unless it is tainted.
func (o Order) Abortable() bool {
	if o.Rotation != nil && o.Rotation.ForwardOnly {
		return false
	}
	switch o.Phase() {
	case Distribute, Keys:
		return true
	case Canary, Switch, Soak:
		return !o.Rotation.Forced
	}
	return false
}

// Codes of refusals.
const (
	CodeRunning = "rotation_running"
	CodeNone    = "no_rotation"
	CodeTooLate = "too_late"
)

// Begin is the first phase of a rotation to a new root. Of r its ID, Forced, Started, Deadline, PauseAfter, Canaries and
// Soak are given.
func (o Order) Begin(r Rotation, to mesh.RootID) (Order, error) {
	if o.Rotation != nil {
		err := fmt.Errorf("rotate the root CA: rotation %s is already in progress, in phase %s", o.Rotation.ID, o.Phase())
		return Order{}, hint.Code(hint.Wrap(err, "watch the rotation with isthmus trust status -w, continue it if it is paused with isthmus trust resume, or roll it back with isthmus trust abort"), CodeRunning)
	}
	if err := checkDeadline("rotate the root CA", r.Deadline, r.Started); err != nil {
		return Order{}, err
	}
	if r.Forced && len(r.Canaries) > 0 {
		err := errors.New("rotate the root CA: a forced rotation cannot have canaries, because the old root CA would keep signing for the other clusters")
		return Order{}, hint.Wrap(err, "omit either --force or --canary")
	}
	r.Phase, r.From, r.To = Distribute, o.Signer(), to
	return o.with(&r, Root{r.From, Signs}, Root{to, Trusted}), nil
}

// Abort undoes the rotation: at once as long as the new root has signed nothing, else by way of Rollback.
func (o Order) Abort() (Order, error) {
	switch {
	case o.Rotation == nil:
		return Order{}, none("abort")
	case o.Phase() == Rollback:
		return o, nil
	case !o.Abortable():
		err := fmt.Errorf("abort rotation %s: it is in phase %s", o.Rotation.ID, o.Phase())
		why := "the old root CA is no longer trusted; to replace the new root CA, rotate again after this rotation ends"
		if o.Rotation.Forced && o.Phase() != Retire {
			why = "the old root CA may be compromised and no longer signs; to replace the new root CA, rotate again after this rotation ends"
		}
		if o.Rotation.ForwardOnly {
			why = "the authority was restored with --forward-only; to replace the new root CA, rotate again after this rotation ends"
		}
		return Order{}, hint.Code(hint.Wrap(err, why), CodeTooLate)
	case o.Unsigned():
		return o.with(nil, Root{o.Rotation.From, Signs}), nil
	}
	next := o.in(Rollback)
	next.PauseAfter = Idle
	out := o.with(next, Root{next.From, Signs}, Root{next.To, Trusted})
	out.Epoch++
	return out, nil
}

// Resume ends a pause. A deadline that is not zero is the new one.
func (o Order) Resume(deadline, now time.Time) (Order, error) {
	if o.Rotation == nil {
		return Order{}, none("resume")
	}
	if err := checkDeadline("resume the rotation", deadline, now); err != nil {
		return Order{}, err
	}
	if deadline.IsZero() && o.Rotation.PauseAfter == Idle {
		return o, nil
	}
	next := o.in(o.Phase())
	next.PauseAfter = Idle
	if !deadline.IsZero() {
		next.Deadline = deadline
	}
	return o.with(next, o.Roots...), nil
}

func checkDeadline(what string, deadline, now time.Time) error {
	if deadline.IsZero() || deadline.After(now) {
		return nil
	}
	err := fmt.Errorf("%s: the deadline %s has passed", what, deadline.Format(time.RFC3339))
	return hint.Wrap(err, "use a future time or a duration, for example --deadline 10m")
}

func none(what string) error {
	return hint.Code(hint.Wrap(errors.New(what+" a rotation: none is in progress"), "start a rotation with isthmus trust rotate"), CodeNone)
}

// Next is the phase after the present one, for when its gate is open.
func (o Order) Next() Order {
	r := o.Rotation
	switch o.Phase() {
	case Distribute, Keys:
		if o.AsksKeys() {
			return o.with(o.in(Keys), o.Roots...)
		}
		old := Root{r.From, Trusted}
		if r.Forced {
			old.State = Tainted
		}
		to := Switch
		if len(r.Canaries) > 0 {
			to = Canary
		}
		out := o.with(o.in(to), old, Root{r.To, Signs})
		out.Epoch++
		return out
	case Canary:
		return o.with(o.in(Switch), o.Roots...)
	case Switch:
		return o.with(o.in(Soak), o.Roots...)
	case Soak:
		return o.with(o.in(Retire), Root{r.To, Signs})
	case Retire:
		return o.with(nil, Root{r.To, Signs})
	case Rollback:
		return o.with(nil, Root{r.From, Signs})
	}
	return o
}

// in is the rotation in another phase.
func (o Order) in(p Phase) *Rotation {
	next := *o.Rotation
	next.Phase = p
	return &next
}

func (o Order) with(r *Rotation, roots ...Root) Order {
	return Order{Epoch: o.Epoch, Roots: slices.Clone(roots), Rotation: r}
}
