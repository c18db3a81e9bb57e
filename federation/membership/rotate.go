package membership

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// Rotate begins a rotation to a root that is made here. Of r all but what the rotation itself says is given; its ID is
// made. The key is on disk before anybody hears of the root.
func (a *Authority) Rotate(r rotation.Rotation) (begun *rotation.Rotation, err error) {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	d := a.m.roster.Current()
	if d == nil {
		return nil, Alone()
	}
	now := a.m.now()
	r.Started = now.UTC().Truncate(time.Second)
	for _, c := range r.Canaries {
		if _, ok := d.Member(c); !ok {
			return nil, fmt.Errorf("rotate the root CA with canary %q: %w", c, document.ErrUnknown)
		}
	}
	if _, err := d.Order().Begin(r, mesh.RootID{}); err != nil {
		return nil, err // before a key is made
	}
	prepared, err := a.prepared(r.Forced)
	if err != nil {
		return nil, err
	}
	issuer, added, err := a.m.makeRoot(d.Federation, prepared, now)
	if err != nil {
		return nil, err
	}
	key, err := a.key(d.Document)
	if err != nil {
		return nil, err
	}
	old := a.m.standing.Load().roots[key.Root.ID]
	if err := setKeyID(issuer, added, old.Certificate, r.KeyID); err != nil {
		return nil, err
	}
	if added.Root.Bridge, err = old.NewBridge(issuer.Certificate, now); err != nil {
		return nil, err
	}
	r.ID = hex.EncodeToString(added.Root.ID[:4])
	order, err := d.Order().Begin(r, added.Root.ID)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, a.m.destroyRoots())
		}
	}()
	if err := a.m.writeRootKey(rootFile(added.Root.ID), added.Signer); err != nil {
		return nil, err
	}
	sealed := a.m.sealed.Load()
	if sealed == nil || sealed.secret == nil {
		return nil, notHeld("there is no recovery file that can be updated with the new root CA", "create a new recovery secret: isthmus trust authority recovery")
	}
	if err := a.m.seal(sealed.secret, d, old, issuer); err != nil {
		return nil, err
	}
	defer a.m.settle()
	a.m.holdRoot(added.Root.ID, issuer)
	err = a.recorded(entryOf(d.Order(), order), func(prev *document.Sealed, key document.Key) (*document.Sealed, error) {
		return document.Turn(prev, key, order, added, now)
	})
	if err != nil {
		return nil, err
	}
	if err := a.m.secrets.Remove(nextRootFile); err != nil {
		a.m.log.Warn("cannot remove a duplicate of the new root CA key", "err", err)
	}
	a.m.log.Info("root CA rotation started", "rotation", r.ID, "from", key.Root.ID.String(), "to", added.Root.ID.String())
	return order.Rotation, nil
}

// Resume ends a pause; a deadline that is not zero is the new one.
func (a *Authority) Resume(deadline time.Time) error {
	return a.turn(nil, func(o rotation.Order) (rotation.Order, error) { return o.Resume(deadline, a.m.now()) })
}

// Abort undoes the rotation, or begins to.
func (a *Authority) Abort() error { return a.turn(nil, rotation.Order.Abort) }

// Withdraw undoes a rotation whose new root has not signed anything yet; one that is further goes on.
func (a *Authority) Withdraw(r *rotation.Rotation) error {
	return a.turn(nil, func(o rotation.Order) (rotation.Order, error) {
		if !o.Unsigned() || o.Rotation.ID != r.ID {
			return o, nil
		}
		return o.Abort()
	})
}

// Advance begins the phase after that of d, unless another document is the present one. Keys are what the members have reported
// as the next ones of their intermediates, for a forced rotation; it makes this cluster's own if that is missing.
func (a *Authority) Advance(d *document.Sealed, keys map[mesh.ClusterName][32]byte) error {
	return a.turn(keys, func(o rotation.Order) (rotation.Order, error) {
		if a.m.roster.Current() != d {
			return o, nil
		}
		return o.Next(), nil
	})
}

// turn makes a document with another order, and destroys the keys of roots that no document has any more. Nothing happens
// where step leaves the order as it is.
func (a *Authority) turn(keys map[mesh.ClusterName][32]byte, step func(rotation.Order) (rotation.Order, error)) error {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	d := a.m.roster.Current()
	if d == nil {
		return Alone()
	}
	order, err := step(d.Order())
	if err != nil || order.Rotation == d.Rotation {
		return err
	}
	next := a.m.standing.Load().roots[order.Signer()]
	if next == nil {
		err := fmt.Errorf("cannot enter rotation phase %s: this cluster does not have the key of root CA %s", order.Phase(), order.Signer())
		return hint.Wrap(err, "the authority was restored from a recovery file without that key; see isthmus trust status for the remaining options")
	}
	if s := a.m.sealed.Load(); order.Rotation == nil && s != nil && s.secret != nil {
		if err := a.m.seal(s.secret, d, next); err != nil {
			return err
		}
		defer a.m.settle()
	}
	begins := order.Phase() == rotation.Keys && d.Order().AsksKeys()
	if begins {
		if keys, err = a.allKeys(d, keys); err != nil {
			return err
		}
	}
	err = a.recorded(entryOf(d.Order(), order), func(prev *document.Sealed, key document.Key) (*document.Sealed, error) {
		if begins {
			prev = prev.Rekeying(keys)
		}
		return document.Turn(prev, key, order, nil, a.m.now())
	})
	if err != nil {
		return err
	}
	a.m.log.Info("root CA rotation entered a new phase", "phase", order.Phase().String(), "epoch", order.Epoch)
	if order.Rotation == nil {
		return a.m.destroyRoots()
	}
	return nil
}

// allKeys adds this cluster's own next key, and names in the log who has none. Callers hold a.m.mu.
func (a *Authority) allKeys(d *document.Sealed, keys map[mesh.ClusterName][32]byte) (map[mesh.ClusterName][32]byte, error) {
	own, err := a.m.nextKey()
	if err != nil {
		return nil, err
	}
	all := maps.Clone(keys)
	if all == nil {
		all = map[mesh.ClusterName][32]byte{}
	}
	all[d.Authority().Name] = own
	var without []string
	for _, m := range d.Members {
		if all[m.Name] == [32]byte{} && m.NextKey == [32]byte{} {
			without = append(without, string(m.Name))
		}
	}
	if len(without) > 0 {
		a.m.log.Warn("clusters that were offline while intermediate CA keys were replaced must rejoin", "clusters", without)
	}
	return all, nil
}

// entryOf is what the audit log says of a step from one order to another. One of them has the rotation.
func entryOf(from, to rotation.Order) audit.Entry {
	r := to.Rotation
	if r == nil {
		r = from.Rotation
	}
	return audit.Entry{Action: audit.Rotation, Object: r.ID, Detail: map[string]string{"phase": to.Phase().String(), "signer": to.Signer().String()}}
}
