package rule

import (
	"maps"
	"slices"
)

// PortExceptions returns, sorted, the ports whose mTLS mode differs from the workload's (portLevelMtls).
func (g Guard) PortExceptions() []uint32 {
	usual, _ := g.Mode(0)
	ports := map[uint32]bool{}
	for _, a := range g.forms {
		for port := range a.TLS.Ports {
			if mode, _ := g.Mode(port); mode != usual {
				ports[port] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(ports))
}
