// Package fedbench holds what the federation benchmarks share: the shape of the federation, the stored results and their
// plot. The simulation is in federation, and its comparison with real control planes in test/kit/meshtest.
package fedbench

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	// Hubs is the number of members that every other member imports from. They come first; member 0 is the authority.
	Hubs = 5
	// Busiest is the member that imports from 30 exporters, hubs included, if there are that many.
	Busiest = Hubs
	// Namespace contains all services.
	Namespace = "shop"
	// Window is the time over which bytes are counted. It is a multiple of the periods of heartbeats, probes and summaries.
	Window = time.Minute
)

// Name returns the cluster name of a member.
func Name(member int) string { return fmt.Sprintf("c%04d", member) }

// Region returns one of 20 regions.
func Region(member int) string { return fmt.Sprintf("region-%d", member%20) }

// Services returns how many services a member exports.
func Services(member int) int {
	if member < Hubs {
		return 20
	}
	return 3
}

// Service returns the name of one of a member's services. No other member exports that name.
func Service(member, number int) string { return fmt.Sprintf("service-%d-%d", member, number) }

// Exporters returns whom a member imports from in a federation of that size: the hubs, and 3 to 30 others if there are
// that many. The result is the same in every run.
func Exporters(member, size int) []int {
	random := rand.New(rand.NewPCG(uint64(member), uint64(size)))
	others := 3 + random.IntN(28)
	if member == Busiest {
		others = 30 - Hubs
	}
	var exporters []int
	for _, i := range random.Perm(size) {
		switch {
		case i == member:
		case i < Hubs:
			exporters = append(exporters, i)
		case others > 0:
			exporters = append(exporters, i)
			others--
		}
	}
	return exporters
}
