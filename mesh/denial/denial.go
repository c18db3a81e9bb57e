// Package denial names the reasons for which a proxy denies a request or a connection.
package denial

import (
	"fmt"
	"strings"
)

// Metric counts denied requests and connections. It has the labels of Istio's metrics, and "reason" and "policy".
const Metric = "isthmus_denied_total"

// Help describes Metric.
const Help = "Requests and connections that a proxy denied: by a policy, by a rate limit, or because mTLS failed."

// DryRunMetric counts what dry-run policies would deny, with the labels of Metric.
const DryRunMetric = "isthmus_dry_run_denied_total"

// DryRunHelp describes DryRunMetric.
const DryRunHelp = "Requests and connections that a dry-run AuthorizationPolicy would have denied."

// Reason is the mechanism that denied a call.
type Reason string

// The values of Reason. They appear in metrics and in JSON output.
const (
	Authorization Reason = "authorization" // an AuthorizationPolicy with the action ALLOW or DENY
	External      Reason = "ext-authz"     // the server of a CUSTOM AuthorizationPolicy
	JWT           Reason = "jwt"           // a RequestAuthentication
	NotExported   Reason = "not-exported"  // the ServiceExport does not allow the client's cluster
	RateLimit     Reason = "rate-limit"
	Plaintext     Reason = "plaintext" // the port requires mTLS
	Handshake     Reason = "handshake" // one side rejected the other's certificate
)

// Known reports whether this version knows the reason.
func (r Reason) Known() bool {
	switch r {
	case Authorization, External, JWT, NotExported, RateLimit, Plaintext, Handshake:
		return true
	}
	return false
}

// IsMTLS reports whether the call was denied because it established no mTLS connection.
func (r Reason) IsMTLS() bool { return r == Plaintext || r == Handshake }

// MaxPolicy limits [Cause.Policy], in bytes. It fits the longest namespace and name.
const MaxPolicy = 320

// Cause says why calls were denied. It is comparable, and zero for calls that were not.
type Cause struct {
	Reason Reason
	// Policy is the "namespace/name" of the policy that matched. If Envoy names none, it lists the workload's policies that
	// can deny for this reason, separated by commas. It is empty if there are none, or if they are hidden.
	Policy string
}

// Validate checks a cause that another process reported.
func (c Cause) Validate() error {
	invalid := func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9') && !strings.ContainsRune("-./,", r)
	}
	switch {
	case c == Cause{}:
	case !c.Reason.Known():
		return fmt.Errorf("%.80q is not a known reason for a denial", c.Reason)
	case len(c.Policy) > MaxPolicy || strings.ContainsFunc(c.Policy, invalid):
		return fmt.Errorf("%.80q is not a valid list of policies", c.Policy)
	}
	return nil
}
