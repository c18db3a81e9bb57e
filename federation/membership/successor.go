package membership

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/authority/transfer"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// idLength is that of a transfer's ID, in hexadecimal digits.
	idLength = 32
	// currentWithin limits a successor's wait for the authority's last document and audit entry.
	currentWithin, currentEvery = 10 * time.Second, 10 * time.Millisecond
	// maxBackupRecord limits backupFile in a transfer, in bytes.
	maxBackupRecord = 4 << 10
)

// incoming is an open transfer to this cluster. It is never stored, so a restart closes it.
type incoming struct {
	from           mesh.ClusterName
	id, passphrase string
	// first is the new term's first document while storing it fails. A write that failed may have taken effect, so the
	// transfer can then only go forward.
	first *document.Sealed
}

// undecided reports whether this cluster may be the authority after a restart, although it is not now. Callers hold m.mu.
func (m *Membership) undecided() bool {
	in, d := m.transfers.in, m.roster.Current()
	return in != nil && in.first != nil && d != nil && bytes.Equal(in.first.PrevHash, d.Hash[:])
}

func (m transferring) Prepare(from mesh.ClusterName, dryRun bool) (*peerrpc.PrepareTransferResponse, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch d := m.roster.Current(); {
	case d == nil:
		return nil, Alone()
	case d.Authority().Name != from || m.IsAuthority():
		return nil, fmt.Errorf("its federation document %s names cluster %q as the authority", d.Version, d.Authority().Name)
	case m.Unconfirmed():
		return nil, errors.New("it was restored from a backup and has not caught up yet")
	case m.undecided():
		return nil, errors.New("it cannot store the outcome of an earlier transfer")
	case dryRun:
		return &peerrpc.PrepareTransferResponse{KeepsTunnels: true}, nil // until: 10, for an authority of 0.8.0
	}
	var id [idLength / 2]byte
	_, _ = rand.Read(id[:]) // never fails
	in := &incoming{from: from, id: hex.EncodeToString(id[:]), passphrase: store.NewPassphrase().Text}
	m.transfers.in = in
	// until: 10, KeepsTunnels for an authority of 0.8.0
	return &peerrpc.PrepareTransferResponse{Id: in.id, Passphrase: in.passphrase, KeepsTunnels: true}, nil
}

func (m transferring) Finish(ctx context.Context, from mesh.ClusterName,
	r *peerrpc.FinishTransferRequest) (*peerrpc.FinishTransferResponse, error) {
	m.mu.Lock()
	in := m.transfers.in
	m.mu.Unlock()
	if in != nil && (in.id != r.GetId() || in.from != from) {
		in = nil
	}
	if in != nil && r.GetHandover() != nil {
		waiting, cancel := context.WithTimeout(ctx, currentWithin)
		for m.lags(r.GetHandover()) != nil && backoff.Sleep(waiting, currentEvery) {
			continue
		}
		cancel()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	refusal := errors.New("the transfer was interrupted")
	if in != nil && in == m.transfers.in {
		if in.first == nil && r.GetHandover() != nil {
			in.first, refusal = m.takeOver(in, r.GetHandover())
		}
		if m.undecided() {
			if err := m.appendTerm(m.roster.Current(), in.first); err != nil && m.undecided() {
				return nil, err
			}
		}
		m.settle()
		m.transfers.in = nil
		m.soon.Ring() // Run destroys the keys if another cluster's term came first
	}
	if after := m.roster.ChainAfter(document.Version{Term: r.GetTerm(), Seq: r.GetSeq()}, 0); len(after) > 0 {
		signed, err := proto.Marshal(after[0])
		return &peerrpc.FinishTransferResponse{Document: signed}, err
	}
	if refusal == nil {
		refusal = ErrMoved
	}
	return &peerrpc.FinishTransferResponse{Reason: refusal.Error(), Hint: hint.Of(refusal)}, nil
}

// lags returns an error unless this cluster has exactly the authority's last document and audit entry.
func (m transferring) lags(h *peerrpc.Handover) error {
	const fix = "check that it is connected to the authority: isthmus cluster list"
	if d := m.roster.Current(); d == nil || !bytes.Equal(d.Hash[:], h.GetDocumentHash()) {
		return hint.Wrap(errors.New("it has not received the latest federation document"), fix)
	}
	if m.journal != nil {
		if head := m.journal.Head(); head.Seq != h.GetAuditSeq() || !bytes.Equal(head.Hash[:], h.GetAuditHash()) {
			return hint.Wrap(errors.New("it has not received the whole audit log"), fix)
		}
	}
	return nil
}

// takeOver stores what the authority handed over, and signs the first document of the new term. That signature is the
// proof that this cluster can use the root CA key. After an error nothing of it remains. Callers hold m.mu.
func (m transferring) takeOver(in *incoming, h *peerrpc.Handover) (_ *document.Sealed, err error) {
	at := m.roster.Current()
	if err := m.lags(h); err != nil {
		return nil, err
	}
	if at.Authority().Name != in.from || at.Rotation != nil {
		return nil, ErrMoved
	}
	if len(h.GetRoots()) == 0 { // OpenRecovery would use this cluster's copy
		return nil, errors.New("the request contains no root CA key")
	}
	opened, err := m.OpenRecovery(h.GetRoots(), in.passphrase)
	if err != nil {
		return nil, err
	}
	if opened.secret, err = store.ReadRecoverySecret(h.GetRecovery()); err != nil {
		return nil, err
	}
	roots, err := opened.usable(at, nil)
	if err == nil {
		roots, err = m.reachRoots(roots)
	}
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, m.dropAuthority())
		}
	}()
	self := string(m.standing.Load().self)
	return m.signTerm(at, roots, opened.secret, false, func() error {
		if err := m.adoptBackup(h, at, opened.roots); err != nil || m.journal == nil {
			return err
		}
		entry := audit.Entry{Action: transfer.Completed, Actor: self, Object: self, Detail: map[string]string{"before": string(in.from)}}
		_, err := m.journal.Append(context.Background(), entry)
		return err
	})
}

// adoptBackup stores what the former authority knew about backups: the newest one, the next root CA in it, and whether the
// user has none. Callers hold m.mu.
func (m transferring) adoptBackup(h *peerrpc.Handover, at *document.Sealed, roots []*ca.Issuer) error {
	if err := errors.Join(m.dropBackup(), m.clearUnclaimed()); err != nil {
		return err
	}
	if lacks := h.GetUnclaimed(); lacks != "" {
		if lacks != lacksPassphrase {
			lacks = lacksFile
		}
		if err := m.secrets.Write(unclaimedFile, []byte(lacks)); err != nil {
			return err
		}
	}
	if len(h.GetBackup()) == 0 {
		return nil
	}
	var backup backupRecord
	if len(h.GetBackup()) > maxBackupRecord || json.Unmarshal(h.GetBackup(), &backup) != nil {
		return errors.New("the record of the newest backup is invalid")
	}
	for _, root := range roots {
		id := rootID(root)
		if _, listed := at.Root(id[:]); listed {
			continue
		}
		if err := m.secrets.Write(inheritedRootFile, append(id[:], at.Authority().Name...)); err != nil {
			return err
		}
		if err := m.writeRootKey(nextRootFile, root.Signer); err != nil {
			return err
		}
	}
	if err := m.secrets.Write(backupFile, h.GetBackup()); err != nil {
		return err
	}
	m.backup.Store(&backup)
	return nil
}
