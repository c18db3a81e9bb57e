package proxyserver

import (
	"fmt"
	"time"

	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/health"
)

// SPIREConfig specifies how the platform provides a SPIRE server. With the zero value, the join names an external one.
type SPIREConfig struct {
	// OwnDir is spire.Config.OwnDir.
	OwnDir string
	// Removable is set where one setting removes the server, as a Helm value does. The intermediate CA then signs again,
	// because the membership cannot change and every certificate would otherwise expire.
	Removable bool
}

// delegation is nil unless a SPIRE server is to sign.
func (s Signer) delegation() *membership.Delegation {
	if s.server.Removable && !s.SPIRE.Configured() {
		return nil
	}
	return s.membership.Delegation()
}

// CheckSPIRE reports on the SPIRE server, and on a server that does not match the membership.
func (s Signer) CheckSPIRE() []health.Check {
	own, delegates := s.server.OwnDir != "", s.membership.Delegation() != nil
	_, member := s.membership.Self()
	check, state := health.Check{ID: "spire", Status: health.Warn}, s.SPIRE.Health()
	switch {
	case delegates && s.delegation() == nil:
		check.Message = "this cluster joined with SPIRE but runs no SPIRE server, so its intermediate CA issues the proxy certificates"
		check.Hint = "set the Helm value spire.enabled to true"
	case own && member && !delegates:
		check.Message = "SPIRE issues no certificates, because this cluster joined without SPIRE and its intermediate CA cannot certify it"
		check.Hint = "set the Helm value spire.enabled to false, or purge this installation and rejoin with a token from " +
			"isthmus cluster token create NAME --rejoin"
	case !own || state == nil:
		return checks.SPIRE(state)
	case state.Err == nil: // it has no workloads of its own, so other roots in its bundle do not matter
		check.Status, check.Message = health.OK, "the leader's SPIRE server issues this cluster's proxy certificates"
	default:
		check.Status = health.Fail
		check.Message = fmt.Sprintf("proxy certificates have not been issued since %s: %v", state.Since.UTC().Format(time.RFC3339), state.Err)
		check.Hint = "read the log of the container spire in the leader's pod; deleting that pod lets another replica's SPIRE server sign"
		if hint.CodeOf(state.Err) == "spire_foreign" {
			check.Hint = "set the Helm values federation.cluster and federation.name to the names that isthmus cluster status shows"
		}
	}
	return []health.Check{check}
}
