// Package checks turns the state of a control plane's parts into the results of `isthmus check`.
package checks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/spire"
)

// Ledger is the part of `isthmus check` about issued certificates.
func Ledger(ledger *proxies.Ledger) health.Check {
	check := health.Check{ID: "ledger", Status: health.OK, Message: fmt.Sprintf("%d issued workload certificates may be in use", len(ledger.Leaves()))}
	switch aside, until, failure := ledger.Standing(); {
	case failure != nil:
		check.Status, check.Message, check.Hint = health.Fail, failure.Error(), hint.Of(failure)
	case aside != "":
		check.Status = health.Warn
		check.Message = fmt.Sprintf("the record of issued certificates was corrupt and was moved to %s; unrecorded certificates may be in use until %s", aside, until.UTC().Format(time.RFC3339))
		check.Hint = "check the disk; no other action is needed, because proxies renew the unrecorded certificates before they expire"
	default:
		return health.Unless(ledger.NearLimit(), check.ID, health.Warn, check.Message)
	}
	return check
}

// endsSoon is how long before its end a certificate is spoken of.
var endsSoon = limits.GatewayCertificate.Margin

// Secrets names the certificates that gateways will soon be refused for, or are.
func Secrets(all immutable.Map[mesh.CredentialName, mesh.Credential], now time.Time) health.Check {
	check := health.Check{ID: "secrets", Status: health.OK, Message: fmt.Sprintf("%d gateway certificates, none expires within a week", all.Len())}
	var soon []string
	for name, c := range all.All() {
		if c.NotAfter.Sub(now) < endsSoon {
			soon = append(soon, fmt.Sprintf("%s (%s)", name, c.NotAfter.UTC().Format(time.RFC3339)))
		}
	}
	if len(soon) > 0 {
		slices.Sort(soon)
		check.Status, check.Message = health.Warn, "gateway certificates have expired or expire within a week: "+strings.Join(soon, ", ")
		check.Hint = "replace them under the same names: isthmus secret create tls NAME --cert FILE --key FILE"
	}
	return check
}

// SPIRE is the part of `isthmus check` about the SPIRE server that signs for this cluster, if one is to.
func SPIRE(h *spire.Health) []health.Check {
	if h == nil {
		return nil
	}
	check := health.Check{ID: "spire", Status: health.OK, Message: fmt.Sprintf("the SPIRE server at %s issues this cluster's proxy certificates", h.Socket)}
	switch {
	case h.Err != nil:
		check.Status, check.Hint = health.Fail, hint.Of(h.Err)
		check.Message = fmt.Sprintf("proxy certificates have not been renewed since %s: %v", h.Since.UTC().Format(time.RFC3339), h.Err)
	case len(h.Lingering) > 0:
		check.Status = health.Warn
		check.Message = fmt.Sprintf("the SPIRE server at %s still publishes roots that the federation does not trust: %s", h.Socket, strings.Join(h.Lingering, ", "))
		check.Hint = "the mesh is not affected, but SPIRE's own workloads trust these roots until they expire; to remove the roots, restart SPIRE with an empty data_dir"
	}
	return []health.Check{check}
}
