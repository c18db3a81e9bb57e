package checks

import (
	"cmp"
	"fmt"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/internal/authority"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/hint"
)

// The checks of the active root's cross-certificate, and of the automatic issuer. Both are alarms too.
const idCross, idIssuer = "corporate-ca", "root-issuer"

// checkCorporate returns no checks for a federation whose roots are only self-signed.
func (c *Checker) checkCorporate(now time.Time) (out []health.Check) {
	d := c.Membership.Roster().Current()
	if d != nil && d.CrossRequired {
		out = append(out, checkCross(d.Document, now))
	}
	if c.Certifier == nil {
		return out
	}
	if issuer, err := c.Certifier.Automatic(); issuer != "" {
		err = hint.Wrap(err, cmp.Or(hint.Of(err), "check the issuer; the control plane retries by itself, and mesh traffic is not affected"))
		out = append(out, health.Unless(err, idIssuer, health.Warn, issuer+" certifies the root CAs and renews their certificates"))
	}
	return out
}

func checkCross(d *document.Document, now time.Time) health.Check {
	signer := d.Order().Signer()
	root, _ := d.Root(signer[:])
	const effect = "; clients that trust only the corporate root reject workloads, but mesh traffic is not affected"
	check := health.Check{ID: idCross, Status: health.Fail, Hint: fmt.Sprintf(
		"on the authority cluster (%s), run isthmus trust root csr, have the CA sign the request, and run isthmus trust root import -f FILE",
		d.Authority().Name)}
	if len(root.Cross()) == 0 {
		check.Message = fmt.Sprintf("root CA %s has no certificate from the corporate CA", root.ID) + effect
		return check
	}
	if root.CrossSource != "" {
		check.Hint = fmt.Sprintf("isthmus check on the authority cluster (%s) shows why %s has not renewed it",
			d.Authority().Name, root.CrossSource)
	}
	if err := root.Cross().Check(authority.Needs(d, root), now); err != nil { // a member may have joined that it does not cover
		if check.Message = err.Error() + effect; root.Cross().Valid(now) {
			check.Hint = hint.Of(err)
		}
		return check
	}
	first := root.Cross().FirstToExpire()
	end := first.NotAfter.UTC().Format(time.RFC3339)
	if now.After(root.Cross().WarnAt(root.CrossSource != "")) {
		check.Status = health.Warn
		check.Message = fmt.Sprintf("the certificate of %q from %q expires at %s", first.Subject, first.Issuer, end)
		return check
	}
	return health.Check{ID: idCross, Status: health.OK, Message: fmt.Sprintf(
		"root CA %s is certified by %q under %q until %s", root.ID, root.Cross()[0].Issuer, root.Cross().Top(), end)}
}
