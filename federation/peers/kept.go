package peers

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	auditpb "isthmus.dev/isthmus/api/audit"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// heldWithin is how long a new root may be without a second place that has its key, before the rotation is undone.
const heldWithin = 10 * time.Second

// logs are the audit logs. That of the federation has one writer, the authority, and is the same everywhere; own is what this
// cluster noticed or did by itself while another one was the authority.
type logs struct{ federation, own *audit.Log }

func (c *Core) openLogs() (err error) {
	config := audit.Config{
		Dir: filepath.Join(c.config.Dir, "audit"), Keeper: c.config.Keeper, Log: c.log,
		Sign:  func(digest [32]byte) ([]byte, error) { return c.membership.Vouch(digest) },
		Check: func(digest [32]byte, signature []byte) error { return c.membership.Vouched(digest, signature) },
	}
	if c.logs.federation, err = audit.Open(config); err != nil {
		return err
	}
	config.Dir += "-own"
	// Its checkpoints are nobody else's affair: who could forge them could write the log.
	config.Sign = func(digest [32]byte) ([]byte, error) { return digest[:], nil }
	config.Check = func([32]byte, []byte) error { return nil }
	c.logs.own, err = audit.Open(config)
	return err
}

// Audit is the federation's audit log, OwnAudit that of what this cluster did by itself.
func (c *Core) Audit() *audit.Log { return c.logs.federation }

// OwnAudit is the log of what this cluster noticed or did for itself alone.
func (c *Core) OwnAudit() *audit.Log { return c.logs.own }

// Record writes down what this cluster is about to do, or has noticed: in the federation's log if it is the authority, else in
// its own.
func (c *Core) Record(ctx context.Context, e audit.Entry) error {
	log := c.logs.own
	if c.membership.IsAuthority() {
		log = c.logs.federation
	}
	if self, ok := c.membership.Self(); ok && e.Actor == "" {
		e.Actor = string(self)
	}
	_, err := log.Append(ctx, e.By(audit.UserFrom(ctx)))
	return err
}

// recordAlarm writes down what a person should look into; it is told elsewhere as well.
func (c *Core) recordAlarm(code string, about mesh.ClusterName, why error) {
	e := audit.Entry{Action: audit.Alarm, Object: code, Detail: map[string]string{"cluster": string(about), "message": why.Error()}}
	if err := c.Record(context.Background(), e); err != nil {
		c.log.Error("cannot write an alarm to the audit log", "err", err)
	}
}

// followKept tells the members' streams when there is more for them to keep.
func (c *Core) followKept(ctx context.Context) error {
	entries, guarded := c.logs.federation.Watch(ctx), c.membership.Guarded(ctx)
	for open := true; open; {
		select {
		case _, open = <-entries:
		case _, open = <-guarded:
		}
		c.publisher.DocumentChanged()
	}
	return nil
}

// entriesAfter is what a member lacks of the authority's audit log.
func (c *Core) entriesAfter(at audit.Head) (*auditpb.AuditEntries, audit.Head) {
	if !c.membership.IsAuthority() {
		return nil, at
	}
	return c.logs.federation.After(at)
}

// isAuthority tells whether a member is the one that says what is to be kept.
func (c *Core) isAuthority(member mesh.ClusterName) bool {
	d := c.membership.Roster().Current()
	return d != nil && d.Authority().Name == member
}

// takeRecovery keeps the authority's recovery file. What fails here is this cluster's own trouble, and no reason to lose the
// stream.
func (c *Core) takeRecovery(from mesh.ClusterName, file []byte) {
	if !c.isAuthority(from) {
		return
	}
	if err := c.membership.TakeRecovery(file); err != nil {
		c.log.Error("cannot store the recovery file", "peer", from, "err", err, "hint", hint.Of(err))
	}
}

// takeEntries adds to the copy of the authority's audit log; false: some before them are missing.
func (c *Core) takeEntries(from mesh.ClusterName, entries *auditpb.AuditEntries) bool {
	if !c.isAuthority(from) {
		return true
	}
	replaced, err := c.logs.federation.Take(entries)
	if replaced != "" {
		c.log.Warn("discarded audit log entries that the previous authority cluster had written but no other member had received", "file", replaced)
	}
	if hint.CodeOf(err) == "audit_behind" {
		return false
	}
	if err != nil {
		c.log.Error("cannot store the audit log", "peer", from, "err", err, "hint", hint.Of(err))
	}
	return true
}

// Holders are the clusters that hold the recovery file which the document names, as far as this one knows.
func (c *Core) Holders() (out []mesh.ClusterName) {
	d := c.membership.Roster().Current()
	if d == nil || d.Notes.Recovery == [32]byte{} {
		return nil
	}
	reports := c.Reports()
	for _, m := range d.Members {
		if r := reports[m.Name].Report; r != nil && r.Recovery == d.Notes.Recovery {
			out = append(out, m.Name)
		}
	}
	return out
}

// unkept says what is missing before the new root may sign: this cluster has its key, and so has another one, sealed, or a
// backup. Only the authority knows.
func (c *Core) unkept(d *document.Sealed, reports map[mesh.ClusterName]streams.Reported) string {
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
		if !c.isAuthority(name) && r.Report != nil && r.Report.Recovery == d.Notes.Recovery {
			return ""
		}
	}
	return "no other member and no backup holds the recovery file with the new root CA yet"
}

// AwaitHolder returns when the new root of a rotation that has just begun could be brought back without this cluster. If that
// is not so in time the rotation is undone, which costs nothing yet. It goes on when ctx ends: the rotation is not the caller's.
func (c *Core) AwaitHolder(ctx context.Context, r *rotation.Rotation) error {
	late := time.NewTimer(c.heldWithin)
	defer late.Stop()
	watching, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	heard, guarded, documents := c.publisher.Heard(watching), c.membership.Guarded(watching), c.membership.Roster().Watch(watching)
	for {
		d := c.membership.Roster().Current()
		if d == nil || d.Rotation == nil || d.Rotation.ID != r.ID || c.unkept(d, c.Reports()) == "" {
			return nil
		}
		select {
		case <-heard:
		case <-guarded:
		case <-documents:
		case <-late.C:
			authority := c.membership.Authority()
			if authority == nil {
				return c.notTheAuthority("trust rotate")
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
func (c *Core) Backup() (*membership.Backup, error) {
	return c.BackupAs(audit.User{})
}

// BackupAs is Backup, recorded in the audit log as requested by user.
func (c *Core) BackupAs(user audit.User) (*membership.Backup, error) {
	if a := c.membership.AuthorityAs(user); a != nil {
		return a.Backup()
	}
	return nil, c.notTheAuthority("trust authority backup")
}

// PutAway says that the backup of that hash is where it is to stay.
func (c *Core) PutAway(hash []byte) error {
	a := c.membership.Authority()
	if a == nil {
		return c.notTheAuthority("trust authority backup")
	}
	var id [32]byte
	copy(id[:], hash)
	return a.PutAway(id)
}

// RenewRecovery makes a new recovery secret, see [membership.Authority.RenewRecovery], and waits until every member that is
// connected holds the file, for a while. It gives who holds it.
func (c *Core) RenewRecovery(ctx context.Context, passphrase string) (*membership.NewRecovery, []mesh.ClusterName, error) {
	a := c.membership.AuthorityAs(audit.UserFrom(ctx))
	if a == nil {
		return nil, nil, c.notTheAuthority("trust authority recovery")
	}
	made, err := a.RenewRecovery(passphrase)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.heldWithin)
	defer cancel()
	heard, own := c.publisher.Heard(ctx), c.reported.Watch(ctx)
	for open := true; open; {
		others := 0 // nobody is given one with a passphrase that a person chose
		if made.Passphrase != "" {
			others = len(c.publisher.Reports())
		}
		if len(c.Holders()) > others {
			break
		}
		select {
		case _, open = <-heard:
		case _, open = <-own:
		}
	}
	return made, c.Holders(), nil
}
