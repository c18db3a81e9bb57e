package checks

import (
	"crypto/x509"
	"fmt"
	"time"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/ca"
)

// An intermediate CA is renewed daily. The alert IsthmusIntermediateNotRenewed has the first threshold too.
const (
	renewalWarnAfter = 3 * 24 * time.Hour
	renewalFailLeft  = 14 * 24 * time.Hour
)

// withRenewal returns check, the state of this cluster's certificate, unless an overdue renewal is the graver problem.
func withRenewal(check health.Check, intermediate *x509.Certificate, self, authority mesh.ClusterName, now time.Time) health.Check {
	age, left := now.Sub(intermediate.NotBefore)-ca.Backdate, intermediate.NotAfter.Sub(now)
	end := intermediate.NotAfter.UTC().Format(time.RFC3339)
	overdue := health.Check{
		ID: check.ID, Status: health.Fail,
		Message: fmt.Sprintf("the intermediate CA of cluster %q has not been renewed for %d days; at %s it expires, "+
			"and with it every certificate in this cluster", self, int(age.Hours()/24), end),
		Hint: fmt.Sprintf("renewal resumes by itself when the authority cluster (%s) is reachable; if that cluster is lost, run on "+
			"one member: isthmus trust authority restore --passphrase-file F", authority),
	}
	if self == authority {
		overdue.Hint = "this cluster is the authority; the other checks and the control plane's log show why it cannot sign"
	}
	switch {
	case check.Status == health.Fail:
		return check
	case left < 0:
		overdue.Message = fmt.Sprintf("the intermediate CA certificate of cluster %q expired at %s, before it could be renewed", self, end)
	case left < renewalFailLeft:
	case age > renewalWarnAfter && check.Status == health.OK:
		overdue.Status = health.Warn
	default:
		return check
	}
	return overdue
}
