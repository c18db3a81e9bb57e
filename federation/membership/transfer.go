package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/authority/transfer"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/trust/store"
)

// This file is the authority's side of a transfer, and successor.go the other. Package transfer describes the protocol.

// transferFile exists from before the keys leave this cluster until the outcome is known.
const transferFile = "transfer.json"

// outgoing is the content of transferFile.
type outgoing struct {
	To mesh.ClusterName `json:"to"`
	ID string           `json:"id"`
	// Term and Seq are those of this cluster's last document. Any other document ends the transfer.
	Term uint64 `json:"term"`
	Seq  uint64 `json:"seq"`
}

// transfers is the state of transfers in both directions. Writers hold Membership.mu.
type transfers struct {
	out atomic.Pointer[outgoing] // nil unless this cluster is suspended
	in  *incoming                // nil unless a transfer to this cluster is open
}

// suspended returns why this cluster may not sign, or nil.
func (t *transfers) suspended() error {
	if out := t.out.Load(); out != nil {
		return transfer.Pending(out.To)
	}
	return nil
}

// Transfers returns this cluster's side of a transfer of the authority. Only this module can use it.
func (m *Membership) Transfers() transfer.Standing { return transferring{m} }

// transferring implements transfer.Standing.
type transferring struct{ *Membership }

// loadTransfer suspends a cluster that was stopped during a transfer.
func (m *Membership) loadTransfer() error {
	data, err := m.secrets.Read(transferFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if m.roster.Current() == nil {
		return m.secrets.Remove(transferFile)
	}
	var out outgoing
	if err := json.Unmarshal(data, &out); err != nil {
		return hint.Wrap(fmt.Errorf("%s is damaged: %w", m.secrets.Path(transferFile), err),
			"start the control planes of the other members, then delete the file")
	}
	m.transfers.out.Store(&out)
	return nil
}

// endTransfer ends the suspension. Callers hold m.mu, and have destroyed the root CA keys if the role has moved.
func (m *Membership) endTransfer() {
	m.transfers.out.Store(nil)
	m.soon.Ring()
	if err := m.secrets.Remove(transferFile); err != nil {
		m.log.Warn("cannot remove the record of a finished transfer; the next start does that", "err", err)
	}
}

// endOvertakenTransfer ends a transfer that d, a later document, has decided. Callers hold m.mu.
func (m *Membership) endOvertakenTransfer(d *document.Sealed) {
	if out := m.transfers.out.Load(); out != nil && d.Version != (document.Version{Term: out.Term, Seq: out.Seq}) {
		m.endTransfer()
	}
}

func (m transferring) Check(to mesh.ClusterName) error {
	d := m.roster.Current()
	if d == nil {
		return Alone()
	}
	refuse := func(code, why, fix string) error {
		return hint.Wrap(hint.Code(fmt.Errorf("transfer the authority to cluster %q: %s", to, why), code), fix)
	}
	if !m.IsAuthority() {
		return refuse("not_the_authority", fmt.Sprintf("this cluster is not the authority of federation %q", d.Federation),
			fmt.Sprintf("run the command on the authority cluster: isthmus --cluster %s trust authority transfer %s", d.Authority().Name, to))
	}
	if err := m.Suspended(); err != nil {
		return err
	}
	successor, member := d.Member(to)
	switch recovery := m.sealed.Load(); {
	case !member:
		return refuse(document.CodeNoMember, document.ErrUnknown.Error(), "list the members with isthmus cluster list")
	case successor.Authority:
		return refuse(document.CodeAuthority, "it is the authority already", "name another member; isthmus cluster list shows them")
	case d.Rotation != nil:
		return refuse(rotation.CodeRunning, "a root CA rotation is in phase "+d.Order().Phase().String(),
			"finish the rotation with isthmus trust resume, or roll it back with isthmus trust abort")
	case len(successor.Gateways) == 0:
		return refuse("successor_no_gateway", "it has no gateway address, so members could not reach it",
			fmt.Sprintf("choose another member, or give it an address: isthmus --cluster %s cluster set-gateway HOST:PORT", to))
	case len(successor.Via) > 0:
		return refuse("successor_no_gateway", "it is reachable only through a hub, on which every join and renewal would then depend",
			"choose a member with a gateway address of its own")
	case recovery == nil || recovery.secret == nil:
		return refuse(CodeNotHeld, "there is no recovery file that the successor could update",
			"create a new recovery secret: isthmus trust authority recovery")
	}
	return nil
}

func (m transferring) Begin(user audit.User, to mesh.ClusterName,
	prepared *peerrpc.PrepareTransferResponse) (*peerrpc.FinishTransferRequest, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.Check(to); err != nil {
		return nil, err
	}
	if len(prepared.GetId()) != idLength {
		return nil, transfer.Refused(to, "its response has no valid transfer ID", "")
	}
	d := m.roster.Current()
	handover, err := m.pack(d, prepared.GetPassphrase())
	if err != nil {
		return nil, fmt.Errorf("transfer the authority to cluster %q: %w", to, err)
	}
	out := &outgoing{To: to, ID: prepared.GetId(), Term: d.Version.Term, Seq: d.Version.Seq}
	data, err := json.Marshal(out)
	if err != nil {
		return nil, err
	}
	if err := m.record(audit.Entry{Action: transfer.Started, Object: string(to)}.By(user)); err != nil {
		return nil, err
	}
	if err := m.secrets.Write(transferFile, data); err != nil {
		return nil, err
	}
	m.transfers.out.Store(out)
	head := m.notes().Audit
	handover.AuditSeq, handover.AuditHash = head.Seq, head.Hash[:]
	m.log.Info("transferring the authority", "peer", to)
	return &peerrpc.FinishTransferRequest{Id: out.ID, Term: out.Term, Seq: out.Seq, Handover: handover}, nil
}

// pack collects what only the authority stores. The keys travel as a recovery file, whatever kind of key they are.
func (m transferring) pack(d *document.Sealed, passphrase string) (*peerrpc.Handover, error) {
	a := &Authority{m: m.Membership}
	out := &peerrpc.Handover{DocumentHash: d.Hash[:], Recovery: m.sealed.Load().file, Unclaimed: m.lacks()}
	roots := a.held(d)
	// The newest backup stays usable after the next rotation only if that leads to the root CA in it.
	key, err := a.prepared(false)
	if err != nil {
		return nil, err
	}
	if key != nil {
		next, _, err := newRoot(d.Federation, key, m.now())
		if err != nil {
			return nil, err
		}
		roots = append(roots, next)
	}
	if backup := m.backup.Load(); backup != nil {
		if out.Backup, err = json.Marshal(backup); err != nil {
			return nil, err
		}
	}
	secret, err := store.NewRecoverySecret(store.Passphrase{Text: passphrase, Made: true})
	if err != nil {
		return nil, err
	}
	out.Roots, err = secret.Seal(&store.Recovery{Federation: d.Federation, Term: d.Version.Term, Seq: d.Version.Seq, Roots: roots})
	return out, err
}

func (m transferring) Pending() (mesh.ClusterName, *peerrpc.FinishTransferRequest) {
	out := m.transfers.out.Load()
	if out == nil {
		return "", nil
	}
	return out.To, &peerrpc.FinishTransferRequest{Id: out.ID, Term: out.Term, Seq: out.Seq}
}

func (m transferring) Settle(id string, outcome *peerrpc.FinishTransferResponse) error {
	if len(outcome.GetDocument()) > 0 {
		signed, err := document.Unmarshal(outcome.GetDocument())
		if err != nil {
			return err
		}
		if err := m.roster.Append(signed); err != nil {
			return err
		}
		m.standDown()
		return m.transfers.suspended()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	out := m.transfers.out.Load()
	if out == nil || out.ID != id || !m.IsAuthority() {
		return nil // standDown ends it
	}
	m.endTransfer()
	m.log.Warn("the transfer was cancelled, and this cluster remains the authority", "peer", out.To)
	entry := audit.Entry{Action: transfer.Cancelled, Object: string(out.To), Detail: map[string]string{"reason": outcome.GetReason()}}
	if err := m.record(entry); err != nil {
		m.log.Error("cannot write the end of a transfer to the audit log", "err", err)
	}
	return nil
}

func (m transferring) Reclaim(user audit.User) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	out, d, s := m.transfers.out.Load(), m.roster.Current(), m.standing.Load()
	if out == nil || !m.IsAuthority() {
		return ErrMoved
	}
	id := d.Order().Signer()
	root, _ := d.Root(id[:])
	if m.Unconfirmed() || s.roots[id] == nil {
		return hint.Wrap(hint.Code(errors.New("this cluster was restored from a backup, and cannot cancel the transfer"), CodeUnconfirmed),
			"restore the authority instead: isthmus trust authority restore --passphrase-file F")
	}
	if m.journal != nil {
		entry := audit.Entry{Action: transfer.Cancelled, Actor: string(s.self), Object: string(out.To),
			Detail: map[string]string{"reason": "the successor did not respond"}}
		if _, err := m.journal.Append(context.Background(), entry.By(user)); err != nil {
			return err
		}
	}
	prev := d.Noting(m.notes()) // a copy
	prev.Version.Term++         // skips the term that the successor may have begun
	next, err := document.Restore(prev, document.Key{Root: *root, Signer: s.roots[id].Signer}, s.self, m.now())
	if err != nil {
		return err
	}
	if err := m.appendTerm(d, next); err != nil {
		return err
	}
	m.endTransfer()
	return nil
}
