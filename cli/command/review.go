package command

import (
	"context"
	"errors"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// ConfirmRestore lists on stderr what a restored cluster would trust, asks unless yes is set, and confirms it. It returns
// the list, which is empty if nothing awaits a confirmation.
func ConfirmRestore(ctx context.Context, g *Globals, yes bool) ([]*adminrpc.HeldTrust, error) {
	var review *adminrpc.ReviewRestoreResponse
	err := withRestores(ctx, g, func(ctx context.Context, api adminrpc.RestoresClient) (err error) {
		review, err = api.ReviewRestore(ctx, &adminrpc.ReviewRestoreRequest{})
		return err
	})
	if err != nil || len(review.GetHeld()) == 0 {
		return nil, err
	}
	g.Printer.Progressf("the restore cannot know whether any of these was evicted, revoked or replaced:")
	for _, h := range review.GetHeld() {
		line := h.GetKind() + " " + h.GetName() + ": " + h.GetGrant()
		if h.GetReport() != "" {
			line += " (" + h.GetReport() + ")"
		}
		g.Printer.Progressf("  %s", terminal.Clean(line))
	}
	if !yes {
		if err := AskToTrust(ctx, g); err != nil {
			return nil, err
		}
	}
	return review.GetHeld(), withRestores(ctx, g, func(ctx context.Context, api adminrpc.RestoresClient) error {
		_, err := api.ConfirmRestore(ctx, &adminrpc.ConfirmRestoreRequest{Digest: review.GetDigest()})
		return err
	})
}

// AskToTrust asks whether to trust what was just listed. Without a terminal the answer is no.
func AskToTrust(ctx context.Context, g *Globals) error {
	const fix = "exclude members with 'isthmus cluster block' and machines with 'isthmus machine revoke'; " +
		"trust the rest with: isthmus cluster confirm --yes"
	if !terminal.IsTerminal(g.In) {
		return hint.Wrap(hint.Code(errors.New("confirmation is required, but stdin is not a terminal"), exit.CodeNotAllowed), fix)
	}
	err := g.Confirm(ctx, "trust them all?")
	if hint.CodeOf(err) == "declined" {
		return hint.Wrap(hint.Code(errors.New("not confirmed"), "declined"), fix)
	}
	return err
}

// OfferReview is ConfirmRestore after a command that has succeeded, and so only reports a failure.
func OfferReview(ctx context.Context, g *Globals) {
	if _, err := ConfirmRestore(ctx, g, false); err != nil {
		g.Printer.Progressf("isthmus check warns until you have reviewed the members; " +
			"evict any that must not stay, then run: isthmus cluster confirm")
	}
}

func withRestores(ctx context.Context, g *Globals, call func(context.Context, adminrpc.RestoresClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	conn, err := g.Connect(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return rpcerror.Error(call(ctx, adminrpc.NewRestoresClient(conn)))
}

// RehearseRecovery returns the root CAs that a restore of the authority would recover, and changes nothing.
func RehearseRecovery(ctx context.Context, g *Globals, request *adminrpc.RehearseRecoveryRequest) (roots []string, err error) {
	err = withRestores(ctx, g, func(ctx context.Context, api adminrpc.RestoresClient) error {
		r, err := api.RehearseRecovery(ctx, request)
		roots = r.GetRootIds()
		return err
	})
	return roots, err
}
