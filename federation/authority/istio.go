package authority

import (
	"context"
	"crypto/x509"
	"fmt"
	"regexp"
	"slices"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/crosscert"
)

// A root CA has one cross-certificate for all members. While a member moves from Istio, Istio's proxies there may depend on it.

// IstioRoots are the roots in each member's setting trustIstio. Members that did not respond are missing.
type IstioRoots map[mesh.ClusterName][]*x509.Certificate

// istiosName matches the subjects that istiod and Istio's tools give a root CA by default.
var istiosName = regexp.MustCompile(`(?i)istio|cluster\.local`)

// CheckImport returns an error if importing certs would harm a move from Istio, or replace a corporate certificate for one.
// It leaves all other errors to [Certifier.Import].
func (c *Certifier) CheckImport(ctx context.Context, certs []*x509.Certificate) error {
	if !c.Membership.IsAuthority() {
		return nil
	}
	d := c.Membership.Roster().Current()
	if root, chain, err := verifyImport(d, certs, time.Now()); err == nil {
		return c.checkChange(ctx, d, root, chain)
	}
	return nil
}

// CheckRemoval returns an error if [Certifier.Remove] would harm a move from Istio. A cluster without peers decides for itself.
func (c *Certifier) CheckRemoval(ctx context.Context) error {
	d := c.Membership.Roster().Current()
	if !c.Membership.IsAuthority() || c.Issuer != nil || len(d.Members) < 2 {
		return nil
	}
	return c.checkChange(ctx, d, nil, nil)
}

// checkChange checks the next chain of a root. Both are nil for the removal of all chains.
func (c *Certifier) checkChange(ctx context.Context, d *document.Sealed, root *document.Root, next crosscert.Chain) error {
	now := time.Now()
	var replaced []crosscert.Chain
	for _, r := range d.Roots {
		// The first certificate of a new root succeeds that of the old one.
		affected := root == nil || r.ID == root.ID || root.Cross() == nil
		if chain := r.Cross(); affected && chain.Valid(now) && !next.LeadsTo(chain[1:], now) {
			replaced = append(replaced, chain)
		}
	}
	if len(replaced) == 0 { // so a renewal needs no other member
		return nil
	}
	var all []mesh.ClusterName
	for _, m := range d.Members {
		all = append(all, m.Name)
	}
	others := slices.DeleteFunc(slices.Clone(all), func(name mesh.ClusterName) bool { return name == d.Authority().Name })
	if err := c.IstioRoots(ctx, others).objection(all, replaced, next, now); err != nil {
		return hint.Code(err, "not_allowed")
	}
	return nil
}

// objection returns why next, which may be nil, must not take the place of other CAs' chains.
func (r IstioRoots) objection(members []mesh.ClusterName, replaced []crosscert.Chain, next crosscert.Chain, now time.Time) error {
	var harmed, silent []string
	wasIstios, isIstios, moving := false, false, false
	for _, member := range members {
		roots, responded := r[member]
		before := slices.ContainsFunc(replaced, func(c crosscert.Chain) bool { return c.LeadsTo(roots, now) })
		after := next.LeadsTo(roots, now)
		wasIstios, isIstios = wasIstios || before, isIstios || after
		moving = moving || len(roots) > 0
		if !responded {
			silent = append(silent, string(member))
		} else if before && !after {
			harmed = append(harmed, string(member))
		}
	}
	const listed = 5
	switch present := replaced[0].Top(); {
	case len(harmed) > 0:
		return hint.Wrap(fmt.Errorf("the root CA's certificate from %q is needed by Istio's proxies in %s", present,
			hint.Several(harmed, listed)),
			"finish the move from Istio there, and remove trustIstio from MeshSettings; --force overrides this")
	case isIstios && !wasIstios:
		return hint.Wrap(fmt.Errorf("the certificate from Istio's CA would replace the one from %q", present),
			"add the root CA to caCertificates in Istio's meshConfig instead; pass --force if no client needs the present certificate")
	case len(silent) > 0 && (moving || istiosName.MatchString(present)): // without Istio, an absent member delays nothing
		return hint.Wrap(fmt.Errorf("no response from %s, where Istio's proxies may need the root CA's certificate",
			hint.Several(silent, listed)),
			"try again, or pass --force if no move from Istio is under way there")
	}
	return nil
}

// CheckRotation returns an error if Istio's proxies may trust the root CA itself, and so would reject its successor. With a
// certificate from Istio's CA or a corporate one, a rotation waits for the new root CA's certificate instead.
func (c *Certifier) CheckRotation(ctx context.Context) error {
	d := c.Membership.Roster().Current()
	if d == nil {
		return nil
	}
	var others []mesh.ClusterName
	for _, m := range d.Members {
		if !m.Authority {
			others = append(others, m.Name)
		}
	}
	return c.IstioRoots(ctx, others).pinning(lasting(d).Cross(), time.Now())
}

// pinning returns an error that names the members whose Istio roots the root CA's chain does not lead to.
func (r IstioRoots) pinning(chain crosscert.Chain, now time.Time) error {
	var moving []string
	for member, roots := range r {
		if len(roots) > 0 && !chain.LeadsTo(roots, now) {
			moving = append(moving, string(member))
		}
	}
	if len(moving) == 0 {
		return nil
	}
	slices.Sort(moving)
	return hint.Wrap(fmt.Errorf("the proxies of Istio in %s may trust only the present root CA", hint.Several(moving, 5)),
		"finish the move from Istio there, and remove trustIstio from MeshSettings; if they do not depend on it, run isthmus trust rotate")
}
