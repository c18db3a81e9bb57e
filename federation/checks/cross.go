package checks

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"isthmus.dev/isthmus/federation/authority"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/crosscert"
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
	needs := authority.Needs(d, root)
	if err := root.Cross().Check(needs, now); err != nil { // a member may have joined that it does not cover
		if check.Message = err.Error() + effect; root.Cross().Valid(now) {
			check.Hint = hint.Of(err)
		}
		return check
	}
	first := root.Cross().FirstToExpire()
	end := first.NotAfter.UTC().Format(time.RFC3339)
	if now.After(root.Cross().WarnAt(root.CrossSource != "")) {
		check.Status = health.Warn
		check.Message = fmt.Sprintf("the certificate of %q from %q expires at %s",
			crosscert.Name(first.Subject), crosscert.Name(first.Issuer), end)
		return check
	}
	if open := root.Cross().Unconstrained(needs.Federation); open != "" {
		return health.Check{ID: idCross, Status: health.Warn, Message: open, Hint: replaceHint(d, root)}
	}
	certified := fmt.Sprintf("root CA %s is certified by %q under %q until %s",
		root.ID, crosscert.Name(root.Cross()[0].Issuer), root.Cross().Top(), end)
	facts := append([]string{certified}, root.Cross().Caveats(needs)...)
	return health.Check{ID: idCross, Status: health.OK, Message: strings.Join(facts, "; ")}
}

// replaceHint says how to replace a certificate that lacks constraints. A rotation also ends the use of its key, and
// renews the intermediate CAs of 0.4.0, which Java rejects below the constraints.
func replaceHint(d *document.Document, root *document.Root) string {
	steps := "isthmus trust rotate, isthmus trust root csr and isthmus trust root import -f FILE"
	if root.CrossSource != "" {
		steps = "isthmus trust rotate"
	}
	return fmt.Sprintf("on the upgraded authority cluster (%s), run %s; the CA must copy the request's name constraints and extended "+
		"key usage; then have it revoke the serial number %s", d.Authority().Name, steps, root.Cross()[0].SerialNumber.Text(16))
}
