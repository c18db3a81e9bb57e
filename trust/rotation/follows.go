package rotation

import (
	"errors"
	"fmt"
	"slices"
)

// Check says why an order contradicts itself: the roots are those of the phase, and one of them signs.
func (o Order) Check() error {
	if o.Rotation == nil {
		if len(o.Roots) != 1 || o.Roots[0].State != Signs {
			return fmt.Errorf("outside a rotation, the signing root CA must be the only root CA, but %d are listed", len(o.Roots))
		}
		return nil
	}
	r := o.Rotation
	old := Trusted
	if r.Forced {
		old = Tainted
	}
	var want []Root
	switch r.Phase {
	case Distribute, Keys, Rollback:
		want = []Root{{r.From, Signs}, {r.To, Trusted}}
	case Canary, Switch, Soak:
		want = []Root{{r.From, old}, {r.To, Signs}}
	case Retire:
		want = []Root{{r.To, Signs}}
	default:
		return fmt.Errorf("unknown rotation phase %d", r.Phase)
	}
	if r.From == r.To || !sameRoots(o.Roots, want) {
		return fmt.Errorf("the roots do not match a rotation from %s to %s in phase %s", r.From, r.To, r.Phase)
	}
	if r.Phase == Keys && !r.Forced {
		return errors.New("only a forced rotation can replace intermediate CA keys")
	}
	if r.Phase == Canary && len(r.Canaries) == 0 {
		return errors.New("the rotation is in the canary phase but has no canaries")
	}
	return nil
}

// Follows says why a document with the order next may not come after one with the order prev: receivers take what
// [Order.Begin], [Order.Next] and [Order.Abort] make, and nothing else. Both have been checked.
func Follows(prev, next Order) error {
	if prev.like(next) || prev.Rotation != nil && prev.Next().like(next) {
		return nil
	}
	if undone, err := prev.Abort(); err == nil && undone.like(next) {
		return nil
	}
	if prev.Rotation == nil && next.Phase() == Distribute {
		if begun, err := prev.Begin(*next.Rotation, next.Rotation.To); err == nil && begun.like(next) {
			return nil
		}
	}
	return fmt.Errorf("phase %s with signing root %s in epoch %d cannot follow phase %s with root %s in epoch %d",
		next.Phase(), next.Signer(), next.Epoch, prev.Phase(), prev.Signer(), prev.Epoch)
}

// like compares all but what may change within a phase: the pause and the deadline.
func (o Order) like(p Order) bool {
	return o.Epoch == p.Epoch && o.Phase() == p.Phase() && sameRoots(o.Roots, p.Roots) && same(o.Rotation, p.Rotation)
}

// same tells whether two are the same rotation, in whatever phase: pause and deadline may change on the way.
func same(a, b *Rotation) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.ID == b.ID && a.From == b.From && a.To == b.To && a.Forced == b.Forced && a.Started.Equal(b.Started) &&
		slices.Equal(a.Canaries, b.Canaries) && a.Soak == b.Soak
}

// sameRoots compares without regard to order.
func sameRoots(a, b []Root) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(r Root) bool { return !slices.Contains(b, r) })
}
