package authority

import (
	"context"
	"log/slog"
	"path/filepath"

	"isthmus.dev/isthmus/api/peer/auditpb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Records are this cluster's membership and audit logs. They are opened together because the membership writes to the
// federation's log, and the log signs its checkpoints with the membership's root CA key.
type Records struct {
	Membership *membership.Membership
	// Audit is the federation's log: it has one writer, the authority, and is the same everywhere. OwnAudit is what this
	// cluster noticed or did by itself while another one was the authority.
	Audit, OwnAudit *audit.Log

	log *slog.Logger
}

// Open reads the records below c.Dir. It requires c.Log and replaces c.Journal.
func Open(c membership.Config) (*Records, error) {
	var m *membership.Membership // audit.Open neither signs nor verifies
	config := audit.Config{
		Dir: filepath.Join(c.Dir, "audit"), Keeper: c.Keeper, Log: c.Log,
		Sign:  func(digest [32]byte) ([]byte, error) { return m.Vouch(digest) },
		Check: func(digest [32]byte, signature []byte) error { return m.Vouched(digest, signature) },
	}
	shared, err := audit.Open(config)
	if err != nil {
		return nil, err
	}
	config.Dir += "-own"
	// Its checkpoints are nobody else's affair: who could forge them could write the log.
	config.Sign = func(digest [32]byte) ([]byte, error) { return digest[:], nil }
	config.Check = func([32]byte, []byte) error { return nil }
	own, err := audit.Open(config)
	if err != nil {
		return nil, err
	}
	c.Journal = shared
	if m, err = membership.Open(c); err != nil {
		return nil, err
	}
	return &Records{Membership: m, Audit: shared, OwnAudit: own, log: c.Log}, nil
}

// Record writes down what this cluster is about to do, or has noticed: in the federation's log if it is the authority, else in
// its own.
func (r *Records) Record(ctx context.Context, e audit.Entry) error {
	log := r.OwnAudit
	if r.Membership.IsAuthority() && r.Membership.Suspended() == nil {
		log = r.Audit
	}
	if self, ok := r.Membership.Self(); ok && e.Actor == "" {
		e.Actor = string(self)
	}
	_, err := log.Append(ctx, e.By(audit.UserFrom(ctx)))
	return err
}

// RecordAlarm writes down what a person should look into; it is told elsewhere as well.
func (r *Records) RecordAlarm(code string, about mesh.ClusterName, why error) {
	e := audit.Entry{Action: audit.Alarm, Object: code, Detail: map[string]string{"cluster": string(about), "message": why.Error()}}
	if err := r.Record(context.Background(), e); err != nil {
		r.log.Error("cannot write an alarm to the audit log", "err", err)
	}
}

// EntriesAfter is what a member lacks of the authority's audit log.
func (r *Records) EntriesAfter(at audit.Head) (*auditpb.AuditEntries, audit.Head) {
	if !r.Membership.IsAuthority() || r.Membership.Unconfirmed() {
		return nil, at
	}
	return r.Audit.After(at)
}

// isAuthority tells whether a member is the one that says what is to be kept.
func (r *Records) isAuthority(member mesh.ClusterName) bool {
	d := r.Membership.Roster().Current()
	return d != nil && d.Authority().Name == member
}

// TakeRecovery keeps the authority's recovery file. What fails here is this cluster's own trouble, and no reason to lose the
// stream.
func (r *Records) TakeRecovery(from mesh.ClusterName, file []byte) {
	if !r.isAuthority(from) {
		return
	}
	if err := r.Membership.TakeRecovery(file); err != nil {
		r.log.Error("cannot store the recovery file", "peer", from, "err", err, "hint", hint.Of(err))
	}
}

// TakeEntries adds to the copy of the authority's audit log; false: some before them are missing.
func (r *Records) TakeEntries(from mesh.ClusterName, entries *auditpb.AuditEntries) bool {
	if !r.isAuthority(from) {
		return true
	}
	replaced, err := r.Audit.Take(entries)
	if replaced != "" {
		r.log.Warn("discarded audit log entries that the previous authority cluster had written but no other member had received", "file", replaced)
	}
	if hint.CodeOf(err) == "audit_behind" {
		return false
	}
	if err != nil {
		r.log.Error("cannot store the audit log", "peer", from, "err", err, "hint", hint.Of(err))
	}
	return true
}
