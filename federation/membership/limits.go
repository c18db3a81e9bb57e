package membership

import (
	"isthmus.dev/isthmus/mesh/limits"
	"isthmus.dev/isthmus/trust/rootkey"
)

// ProbeRootKeys makes a test signature with each root CA key of the authority. It returns nothing on other members.
func (m *Membership) ProbeRootKeys() (readings []limits.Reading) {
	a, d := m.Authority(), m.roster.Current()
	if a == nil || d == nil {
		return nil
	}
	for _, r := range a.held(d) {
		readings = append(readings, limits.Reading{Limit: limits.RootKeyStore, Object: rootkey.Location(r.Signer), Err: rootkey.Health(r.Signer)})
	}
	return readings
}
