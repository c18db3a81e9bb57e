package ca

import (
	"crypto/x509"
	"time"
)

// soakPeriod is a duration that only the linker sets, for the soak test. See internal/version, which trust may not import.
var soakPeriod string

// validity returns by how much a certificate is backdated, and its lifetime.
// In a soak build, a leaf lives for one period and an intermediate CA for three.
func validity(template *x509.Certificate, usual time.Duration) (backdate, lifetime time.Duration) {
	period, err := time.ParseDuration(soakPeriod)
	switch {
	case err != nil:
		return Backdate, usual
	case !template.IsCA:
		return time.Second, min(usual, period) // with the usual backdating, half of its validity would be over at once
	case usual == IntermediateLife:
		return Backdate, 3 * period
	}
	return Backdate, usual
}
