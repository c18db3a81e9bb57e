package identity

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
)

// A cluster that rejoins its federation gets a new intermediate CA. If it has lost its state, it does not know the
// previous one and rejects the certificates of its running proxies. Those prove their identity again as at their start.

// reenterEvery is the least time between two attempts.
const reenterEvery = 10 * time.Second

// sawControlPlane notes a control plane whose CA is not the proxy's. The certificate may be unverified: at worst it
// causes a request to a control plane that is verified.
func (s *Source) sawControlPlane(leaf *x509.Certificate) {
	if slices.ContainsFunc(s.Current().Chain[1:], func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, leaf.RawIssuer) }) {
		return
	}
	select {
	case s.otherCA <- s.Current():
	default:
	}
}

// followCA replaces the identity whenever the control plane has another CA, until ctx ends.
func (s *Source) followCA(ctx context.Context) {
	for logged := ""; ; {
		var outdated *Identity
		select {
		case outdated = <-s.otherCA:
		case <-ctx.Done():
			return
		}
		if outdated != s.Current() {
			continue
		}
		if err := s.reenter(ctx); err == nil {
			logged = ""
			s.cfg.Log.Info("the control plane has a new CA; obtained a certificate from it")
			select {
			case s.rotated <- struct{}{}:
			default:
			}
		} else if ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			s.cfg.Log.Warn("the control plane has a new CA; cannot get a certificate from it yet", "err", err, "hint", hint.Of(err))
		}
		backoff.Sleep(ctx, reenterEvery)
	}
}

// reenter gets a certificate with the pod's token, with an unused bootstrap token, or by registering again.
func (s *Source) reenter(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*issueTimeout)
	defer cancel()
	s.issuing.Lock()
	defer s.issuing.Unlock()
	if s.spare != nil {
		return s.first(ctx, s.spare)
	}
	if s.cfg.Register != nil {
		return s.register(ctx, func(ctx context.Context, token *workloadpb.Token) error {
			if err := s.sameCluster(token.ControlPlane); err != nil {
				return err
			}
			return s.first(ctx, token)
		})
	}
	id, err := s.introduced(ctx)
	if err != nil {
		return err
	}
	if err := s.sameCluster(id.controlPlane.String()); err != nil {
		return err
	}
	s.believed.Store(id.verifier)
	return s.adopt(id)
}

// sameCluster returns an error unless a control plane has the proxy's trust domain, which a running proxy cannot change.
func (s *Source) sameCluster(controlPlane string) error {
	if own := s.Current().controlPlane.String(); controlPlane != own {
		return hint.Wrap(fmt.Errorf("the control plane is now %s instead of %s", controlPlane, own), "restart the workload")
	}
	return nil
}
