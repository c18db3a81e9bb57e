//go:build long

package e2e

import "testing"

// TestShopUnderFaults removes each cluster and breaks each kind of component, under load.
func TestShopUnderFaults(t *testing.T) {
	d := up(t)
	t.Run("losses are foreseen", func(t *testing.T) { lossesForeseen(t, d) })
	t.Run("faults cost nothing", func(t *testing.T) { faultsCostNothing(t, d) })
	t.Run("a returning pod gets its share", func(t *testing.T) { returningPodGetsItsShare(t, d) })
	t.Run("ratings stay near", func(t *testing.T) { ratingsStayNear(t, d) })
}
