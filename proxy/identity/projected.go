package identity

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/anchor"
)

// projectedToken is the file with the pod's own token, for the control plane alone. Beside it are those of the ConfigMap mesh.RootMap; the kubelet
// keeps them new.
const projectedToken = "token"

// projected is what the folder says of the control plane, as a token has it.
func (s *Source) projected(ctx context.Context) (*workloadpb.Token, error) {
	anchors, err := os.ReadFile(filepath.Join(s.cfg.Projected, mesh.AnchorsKey))
	if errors.Is(err, fs.ErrNotExist) {
		return askAPIServer(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("load the control plane's root CA: %w", err)
	}
	id, err := os.ReadFile(filepath.Join(s.cfg.Projected, mesh.ControlPlaneKey))
	if err != nil {
		return nil, fmt.Errorf("load the control plane's root CA: %w", err)
	}
	return &workloadpb.Token{AnchorPem: anchors, ControlPlane: strings.TrimSpace(string(id))}, nil
}

// introduce gets the first certificate by the pod's token, however long that takes: nobody starts a pod again because its control
// plane is away.
func (s *Source) introduce(ctx context.Context) error {
	wait, said := backoff.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}, ""
	for {
		id, err := s.introduced(ctx)
		if err == nil {
			s.believed.Store(id.verifier)
			return s.adopt(id)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err.Error() != said {
			said = err.Error()
			s.cfg.Log.Warn("cannot get a certificate yet", "err", err, "hint", hint.Of(err))
		}
		if !wait.Wait(ctx) {
			return ctx.Err()
		}
	}
}

func (s *Source) introduced(ctx context.Context) (*Identity, error) {
	known, err := s.projected(ctx)
	if err != nil {
		return nil, err
	}
	ask := &Identity{anchorPEM: known.AnchorPem}
	if ask.verifier, err = anchor.NewVerifier(known.AnchorPem, s.wall); err != nil {
		return nil, fmt.Errorf("%s: %w", mesh.AnchorsKey, err)
	}
	if ask.controlPlane, err = mesh.ParseSPIFFEID(known.ControlPlane); err != nil {
		return nil, fmt.Errorf("%s: %w", mesh.ControlPlaneKey, err)
	}
	return s.issueByToken(ctx, ask)
}

func (s *Source) issueByToken(ctx context.Context, as *Identity) (*Identity, error) {
	token, err := os.ReadFile(filepath.Join(s.cfg.Projected, projectedToken))
	if err != nil {
		return nil, fmt.Errorf("read the pod's service account token: %w", err)
	}
	return s.issue(ctx, as, &workloadpb.IssueRequest{ServiceAccountToken: strings.TrimSpace(string(token))})
}

// reissue sends a renewal. A pod tries its token first: the control plane accepts req only while it cannot review tokens.
func (s *Source) reissue(ctx context.Context, as *Identity, req *workloadpb.IssueRequest) (*Identity, error) {
	if s.cfg.Projected == "" {
		return s.issue(ctx, as, req)
	}
	bearer := as
	if len(req.Expired) > 0 {
		bearer = as.anonymous()
	}
	id, withToken := s.issueByToken(ctx, bearer)
	if withToken == nil {
		return id, nil
	}
	id, err := s.issue(ctx, as, req)
	if refused(err) { // the first error has the cause, and decides when to try again
		return nil, fmt.Errorf("%w; without the token: %s", withToken, err.Error())
	}
	return id, err
}
