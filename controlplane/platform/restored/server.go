package restored

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/controlplane/machines"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// auditConfirmed is the action of a confirmation. Its object is this cluster.
const auditConfirmed audit.Action = "restore_confirmed"

// Server implements adminrpc.RestoresServer. All exported fields are required.
type Server struct {
	adminrpc.UnimplementedRestoresServer
	Membership *membership.Membership
	Machines   *machines.Store
	// Reports returns what the members have responded since the restore.
	Reports func() map[mesh.ClusterName]string
	// Record appends to the audit log.
	Record func(context.Context, audit.Entry) error
}

// held lists what awaits a confirmation.
func (s *Server) held() (out []*adminrpc.HeldTrust) {
	roster := s.Membership.Roster()
	if d := roster.Current(); d != nil && s.Membership.AwaitsReview() {
		for _, r := range d.Roots {
			created := r.Certificate.NotBefore.UTC().Format(time.DateOnly)
			out = append(out, &adminrpc.HeldTrust{Kind: "root", Name: r.ID.String(), Grant: "root CA since " + created})
		}
		self, _ := s.Membership.Self()
		reports := s.Reports()
		for _, m := range d.Members {
			if m.Name != self && !slices.Contains(roster.Blocked(), m.Name) {
				grant := "exports from " + cmp.Or(strings.Join(m.Namespaces, ","), "no namespace")
				out = append(out, &adminrpc.HeldTrust{Kind: "member", Name: string(m.Name), Grant: grant, Report: reports[m.Name]})
			}
		}
		for _, l := range d.Links {
			out = append(out, &adminrpc.HeldTrust{Kind: "link", Name: string(l.Name), Grant: "trust domain " + string(l.Bundle.TrustDomain)})
		}
	}
	return append(out, s.Machines.Held()...)
}

func digest(held []*adminrpc.HeldTrust) []byte {
	var text []byte
	for _, h := range held {
		text = fmt.Appendf(text, "%q %q %q\n", h.GetKind(), h.GetName(), h.GetGrant())
	}
	sum := sha256.Sum256(text)
	return sum[:]
}

// ReviewRestore lists what awaits a confirmation.
func (s *Server) ReviewRestore(context.Context, *adminrpc.ReviewRestoreRequest) (*adminrpc.ReviewRestoreResponse, error) {
	held := s.held()
	return &adminrpc.ReviewRestoreResponse{Held: held, Digest: digest(held)}, nil
}

// ConfirmRestore trusts what ReviewRestore has listed.
func (s *Server) ConfirmRestore(ctx context.Context, r *adminrpc.ConfirmRestoreRequest) (*adminrpc.ConfirmRestoreResponse, error) {
	held := s.held()
	if !bytes.Equal(r.GetDigest(), digest(held)) {
		return nil, hint.Wrap(hint.Code(errors.New("the list of what to trust has changed"), "conflict"), "run the command again")
	}
	self, _ := s.Membership.Self()
	entry := audit.Entry{Action: auditConfirmed, Object: string(self), Detail: map[string]string{"trusted": strconv.Itoa(len(held))}}
	if err := s.Record(ctx, entry); err != nil {
		return nil, err
	}
	return &adminrpc.ConfirmRestoreResponse{}, errors.Join(s.Machines.Release(time.Now()), s.Membership.Reviewed())
}

// RehearseRecovery reports whether a recovery file and a passphrase would restore the authority. It changes nothing.
func (s *Server) RehearseRecovery(_ context.Context,
	r *adminrpc.RehearseRecoveryRequest) (*adminrpc.RehearseRecoveryResponse, error) {
	roots, err := s.Membership.Rehearse(r.GetFile(), r.GetPassphrase(), r.GetForwardOnly())
	if err != nil {
		return nil, err
	}
	out := &adminrpc.RehearseRecoveryResponse{}
	for _, id := range roots {
		out.RootIds = append(out.RootIds, id.String())
	}
	return out, nil
}

// Checks fails while members or machines are distrusted, and warns while only a review is missing.
func (s *Server) Checks() []health.Check {
	var names []string
	for _, h := range s.held() {
		names = append(names, h.GetKind()+" "+h.GetName())
	}
	if len(names) == 0 {
		return nil
	}
	check := health.Check{
		ID: "restored-trust", Status: health.Warn, Hint: "review and confirm them: isthmus cluster confirm",
		Message: "the restore may have undone a revocation; not confirmed yet: " + hint.Several(names, 5),
	}
	if err := s.Membership.Held(); err != nil {
		check.Status, check.Hint = health.Fail, hint.Of(err)
		check.Message = err.Error() + "; running proxies get only new local endpoints and policies; not confirmed: " + hint.Several(names, 5)
	} else if len(s.Machines.Held()) > 0 {
		check.Status, check.Message = health.Fail, "enrolled machines are rejected, because "+check.Message
	}
	return []health.Check{check}
}
