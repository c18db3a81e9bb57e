package authority

import (
	"context"
	"fmt"
	"time"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// heldWithin is how long a new root may be without a second place that has its key, before the rotation is undone.
const heldWithin = 10 * time.Second

// Holders are the clusters that hold the recovery file which the document names, as far as this one knows.
func (c *Controller) Holders() (out []mesh.ClusterName) {
	d := c.membership.Roster().Current()
	if d == nil || d.Notes.Recovery == [32]byte{} {
		return nil
	}
	reports := c.config.Reports()
	for _, m := range d.Members {
		if r := reports[m.Name].Report; r != nil && r.Recovery == d.Notes.Recovery {
			out = append(out, m.Name)
		}
	}
	return out
}

// unkept says what is missing before the new root may sign: this cluster has its key, and so has another one, sealed, or a
// backup. Only the authority knows.
func (c *Controller) unkept(d *document.Sealed, reports map[mesh.ClusterName]streams.Reported) string {
	authority := c.membership.Authority()
	if authority == nil || !d.Order().Unsigned() {
		return ""
	}
	if !authority.Keeps(d.Rotation.To) {
		return "the authority was restored without the new root CA key; roll back the rotation with isthmus trust abort"
	}
	if authority.BackedUp(d.Rotation.To) {
		return ""
	}
	for name, r := range reports {
		if name != d.Authority().Name && r.Report != nil && r.Report.Recovery == d.Notes.Recovery {
			return ""
		}
	}
	return "no other member and no backup holds the recovery file with the new root CA yet"
}

// AwaitHolder returns when the new root of a rotation that has just begun could be brought back without this cluster. If that
// is not so in time the rotation is undone, which costs nothing yet. It goes on when ctx ends: the rotation is not the caller's.
func (c *Controller) AwaitHolder(ctx context.Context, r *rotation.Rotation) error {
	late := time.NewTimer(heldWithin)
	defer late.Stop()
	watching, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	heard, guarded, documents := c.config.Subscribers.Heard(watching), c.membership.Guarded(watching), c.membership.Roster().Watch(watching)
	for {
		d := c.membership.Roster().Current()
		if d == nil || d.Rotation == nil || d.Rotation.ID != r.ID || c.unkept(d, c.config.Reports()) == "" {
			return nil
		}
		select {
		case <-heard:
		case <-guarded:
		case <-documents:
		case <-late.C:
			authority, err := Require(c.membership, audit.User{}, "trust rotate")
			if err != nil {
				return err
			}
			if err := authority.Withdraw(r); err != nil {
				return fmt.Errorf("%w; the rotation is not rolled back yet: %w", membership.NotHeld(), err)
			}
			if now := c.membership.Roster().Current(); now.Rotation != nil && now.Rotation.ID == r.ID {
				return nil // somebody took the file at the last moment
			}
			return membership.NotHeld()
		}
	}
}

// Backup makes a recovery file for a place away from here; it counts once PutAway was called with its hash.
func (c *Controller) Backup(user audit.User) (*membership.Backup, error) {
	a, err := Require(c.membership, user, "trust authority backup")
	if err != nil {
		return nil, err
	}
	return a.Backup()
}

// BackupWithPassphrase is Backup by [membership.Authority.BackupWithPassphrase].
func (c *Controller) BackupWithPassphrase(user audit.User) (*membership.Backup, error) {
	a, err := Require(c.membership, user, "trust authority backup")
	if err != nil {
		return nil, err
	}
	return a.BackupWithPassphrase()
}

// PutAway says that the backup of that hash is where it is to stay.
func (c *Controller) PutAway(hash []byte) error {
	a, err := Require(c.membership, audit.User{}, "trust authority backup")
	if err != nil {
		return err
	}
	var id [32]byte
	copy(id[:], hash)
	return a.PutAway(id)
}

// RenewRecovery makes a new recovery secret, see [membership.Authority.RenewRecovery], and waits until every member that is
// connected holds the file, for a while. It gives who holds it.
func (c *Controller) RenewRecovery(ctx context.Context, passphrase string) (*membership.NewRecovery, []mesh.ClusterName, error) {
	a, err := Require(c.membership, audit.UserFrom(ctx), "trust authority recovery")
	if err != nil {
		return nil, nil, err
	}
	made, err := a.RenewRecovery(passphrase)
	if err != nil {
		return nil, nil, err
	}
	c.AwaitHolders(ctx)
	return made, c.Holders(), nil
}

// AwaitHolders waits, for a while, until every member that is connected holds the current recovery file.
func (c *Controller) AwaitHolders(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, heldWithin)
	defer cancel()
	heard, own := c.config.Subscribers.Heard(ctx), c.config.Reported(ctx)
	for open := true; open; {
		others := 0 // nobody is given one with a passphrase that a person chose
		if c.membership.SharedRecovery() != nil {
			others = len(c.config.Subscribers.Reports())
		}
		if len(c.Holders()) > others {
			break
		}
		select {
		case _, open = <-heard:
		case _, open = <-own:
		}
	}
}
