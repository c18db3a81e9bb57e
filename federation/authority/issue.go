package authority

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/crosscert"
)

const (
	// issueTimeout limits one call of the issuer.
	issueTimeout = 30 * time.Second
	// crossLifetime is the default of Certifier.Lifetime.
	crossLifetime = 365 * 24 * time.Hour
	// issueRetryMax is the longest pause after a failure, and issueLook the longest one otherwise.
	issueRetryMax, issueLook = 5 * time.Minute, time.Hour
	// renewApart separates two renewals of one root. Each creates a document, whatever lifetime the issuer grants.
	renewApart = 10 * time.Minute
)

// attempts is the state of the automatic certification of one root. Run owns it.
type attempts struct {
	csr       []byte
	retry     backoff.Backoff
	notBefore time.Time // of the next attempt
	err       error
	// rejected stops further attempts; see rejection.go.
	rejected bool
	// issued is a verified chain that could not be published yet.
	issued crosscert.Chain
}

// Run certifies the active and the next root through the automatic issuer, and renews their certificates, whenever
// this cluster is the authority. It returns when ctx ends.
func (c *Certifier) Run(ctx context.Context) error {
	if c.Issuer == nil {
		return nil
	}
	documents, state := c.Membership.Roster().Watch(ctx), map[mesh.RootID]*attempts{}
	retries := c.retried.Watch(ctx)
	<-retries
	for ctx.Err() == nil {
		var wait time.Duration
		state, wait = c.certifyDue(ctx, state)
		select {
		case <-documents:
		case <-retries:
			for _, s := range state {
				if s.err != nil {
					s.rejected, s.notBefore = false, time.Time{}
				}
			}
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return nil
}

// certifyDue makes the attempts that are due. It returns the state of the current roots, and the time until the next attempt.
func (c *Certifier) certifyDue(ctx context.Context, before map[mesh.RootID]*attempts) (map[mesh.RootID]*attempts, time.Duration) {
	var failure error
	defer func() { c.failure.Store(&failure) }()
	a, d := c.Membership.Authority(), c.Membership.Roster().Current()
	if a == nil || d == nil {
		return nil, issueLook
	}
	if c.Membership.Suspended() != nil {
		return before, leadAgain
	}
	state, wait, signer := map[mesh.RootID]*attempts{}, issueLook, d.Order().Signer()
	active, _ := d.Root(signer[:])
	for _, root := range []*document.Root{lasting(d), active} {
		if state[root.ID] != nil {
			continue
		}
		s := before[root.ID]
		if s == nil {
			s = &attempts{retry: backoff.Backoff{Min: time.Second, Max: issueRetryMax}, err: c.storedRejection(root.ID)}
			s.rejected = s.err != nil
		}
		state[root.ID] = s
		due := c.renewal(root)
		if time.Now().Before(due) {
			s.err, s.rejected = nil, false
		} else if !s.rejected && !time.Now().Before(s.notBefore) {
			c.attempt(ctx, a, d, root, s)
		}
		if s.rejected {
			due = time.Now().Add(issueLook)
		} else if s.notBefore.After(due) {
			due = s.notBefore
		}
		if wait = min(wait, time.Until(due)); failure == nil {
			failure = s.err
		}
	}
	return state, wait
}

// renewal returns when root needs a new certificate: after two thirds of its chain's validity, or at once.
func (c *Certifier) renewal(root *document.Root) time.Time {
	if len(root.Cross()) == 0 || root.CrossSource != c.Issuer.String() {
		return time.Time{}
	}
	end := root.Cross().FirstToExpire().NotAfter
	return end.Add(-end.Sub(root.Cross()[0].NotBefore) / 3)
}

func (c *Certifier) attempt(ctx context.Context, a *membership.Authority, d *document.Sealed, root *document.Root, s *attempts) {
	err := c.issue(ctx, a, d, root, s)
	if err == nil {
		s.retry.Reset()
		s.err, s.issued, s.notBefore = nil, nil, time.Now().Add(renewApart)
		c.Log.Info("root CA certified", "root", root.ID.String(), "issuer", c.Issuer.String())
		return
	}
	if errors.As(err, new(crosscert.Rejection)) {
		s.err, s.rejected = c.reject(root.ID, err), true
		return
	}
	err = fmt.Errorf("%s did not certify root CA %s: %w", c.Issuer, root.ID, err)
	if ctx.Err() == nil && (s.err == nil || s.err.Error() != err.Error()) {
		c.Log.Warn("cannot certify the root CA, retrying", "err", err, "hint", hint.Of(err))
	}
	s.err, s.notBefore = err, time.Now().Add(s.retry.Next())
}

// issue holds the membership's lock only to publish the result.
func (c *Certifier) issue(ctx context.Context, a *membership.Authority, d *document.Sealed, root *document.Root, s *attempts) (err error) {
	if s.issued != nil && time.Now().Before(s.issued.FirstToExpire().NotAfter) {
		return a.CrossCertify(root.ID, s.issued, c.Issuer.String())
	}
	if s.csr == nil {
		if s.csr, err = a.RootCSR(root.ID); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, issueTimeout)
	defer cancel()
	response, err := c.Issuer.Issue(ctx, crosscert.Request{
		CSR: s.csr, CommonName: root.Certificate.Subject.CommonName, KeyID: root.Certificate.SubjectKeyId, Lifetime: c.lifetime(),
	})
	if err != nil {
		return err
	}
	certs, err := crosscert.Read(response)
	if err != nil {
		return crosscert.Rejection{Err: fmt.Errorf("read the response: %w", err)}
	}
	if s.issued, err = c.usableChain(d, root, certs); err != nil {
		return crosscert.Rejection{Err: discarded{err, crosscert.Of(root.Certificate, certs)}}
	}
	return a.CrossCertify(root.ID, s.issued, c.Issuer.String())
}

func (c *Certifier) lifetime() time.Duration { return cmp.Or(c.Lifetime, crossLifetime) }

// usableChain returns root's chain from the issuer's response, if it is valid and an improvement.
func (c *Certifier) usableChain(d *document.Sealed, root *document.Root, certs []*x509.Certificate) (crosscert.Chain, error) {
	chain, err := verifyChain(d, root, certs, time.Now())
	if err != nil {
		return nil, err
	}
	first := chain.FirstToExpire()
	if !c.renewal(root).IsZero() && !first.NotAfter.After(root.Cross().FirstToExpire().NotAfter) {
		return nil, hint.Wrap(fmt.Errorf("the new chain is valid no longer than the current one: %q expires at %s",
			first.Subject, first.NotAfter.UTC().Format(time.RFC3339)), "renew the certificate of the issuing CA")
	}
	return chain, nil
}
