package transfer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// membersWithin limits the wait for the connected members to report the new term.
	membersWithin = 5 * time.Second
	lookEvery     = 50 * time.Millisecond
	// replyMargin is left of a request's deadline, so that the client gets the reason and not a timeout.
	replyMargin = time.Second
	// maxText limits a successor's reason or hint, in bytes.
	maxText = 512
)

// Admin returns the server for the admin API.
func (s *Service) Admin() adminrpc.TransferServer { return admin{Service: s} }

type admin struct {
	adminrpc.UnsafeTransferServer
	*Service
}

// TransferAuthority may be repeated after any interruption: it first ends a pending transfer.
func (a admin) TransferAuthority(ctx context.Context,
	r *adminrpc.TransferAuthorityRequest) (*adminrpc.TransferAuthorityResponse, error) {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(replyMargin, time.Until(deadline)/4)))
		defer cancel()
	}
	to := mesh.ClusterName(r.GetCluster())
	if err := to.Validate(); err != nil {
		return nil, hint.Wrap(hint.Code(err, "invalid_name"), "list the members with isthmus cluster list")
	}
	self, _ := a.config.Self()
	out := &adminrpc.TransferAuthorityResponse{From: string(self)}
	err := a.inTurn(ctx, func() error {
		if r.GetCancel() {
			return a.cancel(ctx, to, r.GetDryRun())
		}
		return a.transfer(ctx, to, r.GetDryRun(), out)
	})
	if err != nil {
		return nil, err
	}
	d := a.config.Roster.Current()
	if d == nil {
		return nil, errors.New("this cluster has left the federation")
	}
	out.Authority, out.Term, out.Seq = string(d.Authority().Name), d.Version.Term, d.Version.Seq
	if !r.GetDryRun() && !r.GetCancel() {
		out.Pending = a.awaitMembers(ctx, d, self)
	}
	return out, nil
}

// transfer adds to out what the transfer affects. Callers have the turn.
func (s *Service) transfer(ctx context.Context, to mesh.ClusterName, dryRun bool, out *adminrpc.TransferAuthorityResponse) error {
	_ = s.settle(ctx) // Check reports a transfer that is still pending
	if s.handedTo(to) {
		return nil
	}
	prepared, err := s.prepare(ctx, to, dryRun)
	if err != nil {
		return err
	}
	for _, name := range prepared.GetDisconnected() {
		if _, ok := s.config.Roster.Current().Member(mesh.ClusterName(name)); ok {
			out.Disconnected = append(out.Disconnected, name)
		}
	}
	for _, token := range s.config.Tokens.List() {
		if token.State == "open" {
			out.Tokens = append(out.Tokens, string(token.Cluster))
		}
	}
	if dryRun {
		return nil
	}
	request, err := s.config.Standing.Begin(audit.UserFrom(ctx), to, prepared)
	if err != nil {
		return err
	}
	outcome, err := s.finish(ctx, to, request, finishTimeout)
	for err != nil && backoff.Sleep(ctx, askEvery) {
		err = s.settle(ctx)
	}
	switch {
	case s.handedTo(to):
		return nil
	case err != nil:
		return hint.Code(fmt.Errorf("%w: %s", Pending(to), printable(err.Error())), "timeout")
	case outcome.GetReason() != "":
		return Refused(to, outcome.GetReason(), outcome.GetHint())
	}
	self, _ := s.config.Self()
	if now := s.config.Roster.Current().Authority().Name; now != self {
		err := hint.Code(fmt.Errorf("cluster %q became the authority during the transfer", now), "not_the_authority")
		return hint.Wrapf(err, "run the command there: isthmus --cluster %s trust authority transfer %s", now, to)
	}
	return Refused(to, "the connection or its control plane was interrupted", "")
}

// cancel ends a pending transfer, with the successor if that responds. Callers have the turn.
func (s *Service) cancel(ctx context.Context, to mesh.ClusterName, dryRun bool) error {
	if pending, request := s.config.Standing.Pending(); request == nil || pending != to {
		err := hint.Code(fmt.Errorf("this cluster has no pending transfer to cluster %q", to), "no_transfer")
		return hint.Wrap(err, "find the authority with isthmus trust status")
	}
	if dryRun {
		return nil
	}
	if err := s.settle(ctx); err != nil {
		return s.config.Standing.Reclaim(audit.UserFrom(ctx))
	}
	if s.handedTo(to) {
		err := hint.Code(fmt.Errorf("the transfer is complete: cluster %q is the authority", to), "too_late")
		return hint.Wrapf(err, "to move the role back, run: isthmus --cluster %s trust authority transfer NAME", to)
	}
	return nil
}

// handedTo reports whether a member is the authority, and this cluster was the one before it.
func (s *Service) handedTo(to mesh.ClusterName) bool {
	self, _ := s.config.Self()
	origin := s.config.Roster.Origin()
	first := s.config.Roster.Held(origin[:])
	if first == nil || first.Authority().Name != to || to == self {
		return false
	}
	before := s.config.Roster.Held(first.PrevHash)
	return before != nil && before.Authority().Name == self
}

// awaitMembers waits briefly until the connected members have the term of d, so that their next request goes to the
// successor. It returns the members that have not reported that term.
func (s *Service) awaitMembers(ctx context.Context, d *document.Sealed, self mesh.ClusterName) []string {
	ctx, cancel := context.WithTimeout(ctx, membersWithin)
	defer cancel()
	for {
		var pending []string
		terms, wait := s.config.Terms(), false
		for _, m := range d.Members {
			if term, connected := terms[m.Name]; m.Name != self && !m.Authority && term < d.Version.Term {
				pending, wait = append(pending, string(m.Name)), wait || connected
			}
		}
		if !wait || !backoff.Sleep(ctx, lookEvery) {
			slices.Sort(pending)
			return pending
		}
	}
}

// Pending is the error of an authority that does not know the outcome of its transfer to a member.
func Pending(to mesh.ClusterName) error {
	err := fmt.Errorf("this cluster is transferring the authority to cluster %q, and signs nothing until that cluster responds", to)
	return hint.Wrapf(hint.Code(err, CodePending), "the transfer ends by itself when both control planes run and can connect; "+
		"if %s is lost for good, run: isthmus trust authority transfer %s --cancel", to, to)
}

// printable makes another cluster's text safe for a terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text[:min(len(text), maxText)])
}
