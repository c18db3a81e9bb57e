package admin

import (
	"context"
	"encoding/hex"
	"fmt"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// recoveryView is what is known of copies from which the authority can be restored.
func (r Trust) recoveryView(d *document.Sealed) *adminpb.TrustRecovery {
	out := &adminpb.TrustRecovery{HeldBy: clusterNames(r.Holders())}
	if d.Notes.Recovery != [32]byte{} {
		for _, root := range d.Roots {
			out.RootIds = append(out.RootIds, root.ID.String())
		}
	}
	return out
}

func clusterNames(all []mesh.ClusterName) []string {
	var out []string
	for _, c := range all {
		out = append(out, string(c))
	}
	return out
}

func rootNames(all []mesh.RootID) []string {
	var out []string
	for _, id := range all {
		out = append(out, id.String())
	}
	return out
}

// BackupAuthority makes a recovery file, or notes that the one with the given hash is in its place.
func (r Trust) BackupAuthority(ctx context.Context, q *adminpb.BackupAuthorityRequest) (*adminpb.BackupAuthorityResponse, error) {
	if len(q.GetWritten()) > 0 {
		return &adminpb.BackupAuthorityResponse{}, r.PutAway(q.Written)
	}
	backUp := r.BackupAs
	if q.GetShowsPassphrase() {
		backUp = r.BackupWithPassphrase
	}
	b, err := backUp(audit.UserFrom(ctx))
	if err != nil {
		return nil, err
	}
	out := &adminpb.BackupAuthorityResponse{File: b.File, Hash: b.Hash[:], RootIds: rootNames(b.Roots), Term: b.At.Term, Seq: b.At.Seq, Passphrase: b.Passphrase}
	if b.Next != (mesh.RootID{}) {
		out.NextRootId = b.Next.String()
	}
	return out, nil
}

// RenewRecovery makes a new recovery secret.
func (r Trust) RenewRecovery(ctx context.Context, q *adminpb.RenewRecoveryRequest) (*adminpb.RenewRecoveryResponse, error) {
	made, holders, err := r.Core.RenewRecovery(ctx, q.GetPassphrase())
	if err != nil {
		return nil, err
	}
	return &adminpb.RenewRecoveryResponse{
		File: made.File, Passphrase: made.Passphrase, RootIds: rootNames(made.Roots), Term: made.At.Term, Seq: made.At.Seq, HeldBy: clusterNames(holders),
	}, nil
}

// RestoreAuthority makes this cluster the authority.
func (r Trust) RestoreAuthority(ctx context.Context, q *adminpb.RestoreAuthorityRequest) (*adminpb.RestoreAuthorityResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(q.GetTimeoutMs())*time.Millisecond)
	defer cancel()
	if err := r.Membership().Held(); err != nil { // it could hear no member
		return nil, err
	}
	done, err := r.Restore(ctx, federation.RestoreRequest{File: q.GetFile(), Passphrase: q.GetPassphrase(), ForwardOnly: q.GetForwardOnly()})
	if err != nil {
		return nil, err
	}
	// The lost authority may have evicted a member without anyone hearing of it.
	if err := r.Membership().RequestReview(); err != nil {
		return nil, hint.Wrap(fmt.Errorf("this cluster is now the authority, but cannot record that its members need a review: %w", err),
			"check them with isthmus cluster list")
	}
	d := done.Document
	out := &adminpb.RestoreAuthorityResponse{
		Cluster: string(d.Authority().Name), Term: d.Version.Term, Seq: d.Version.Seq, Phase: d.Order().Phase().String(),
		RootIds: rootNames(done.Roots), Heard: clusterNames(done.Heard), Unheard: clusterNames(done.Unheard),
	}
	for _, dropped := range done.Dropped {
		out.Dropped = append(out.Dropped, &adminpb.DroppedDocument{
			Term: dropped.Version.Term, Seq: dropped.Version.Seq, Hash: hex.EncodeToString(dropped.Hash[:]), Change: dropped.Change,
		})
	}
	return out, nil
}
