// Package peering has the options that decide with which members of a federation a control plane keeps streams.
package peering

import (
	"context"
	"fmt"
	"strconv"
)

// DefaultFullMesh is the default of [Options].FullMesh.
const DefaultFullMesh = 16

// SparseEnv names the environment variable that gives a control plane the argument of [Options.SparseAbove]. It is for tests.
const SparseEnv = "ISTHMUS_TEST_SPARSE_ABOVE"

// ParseSparse reads a value of [SparseEnv]. It returns 0 for an empty one.
func ParseSparse(value string) (int, error) {
	if value == "" {
		return 0, nil
	}
	members, err := strconv.Atoi(value)
	if err != nil || members < 1 || members > DefaultFullMesh {
		return 0, fmt.Errorf("%s is %q, expected a number of members from 1 to %d; correct or unset it", SparseEnv, value, DefaultFullMesh)
	}
	return members, nil
}

// SparseAbove returns options with which a federation of more than that many members works like a large one. Each member
// has one neighbour, so some are idle even among three. With 0 it returns o.
func (o Options) SparseAbove(members int) Options {
	if members > 0 {
		o.FullMesh, o.MostProbed, o.Neighbours = members, members, 1
	}
	return o
}

// Uses reports whether this cluster's traffic depends on a service that another cluster exports.
type Uses func(cluster, namespace, name string) bool

// Options work with their zero values.
type Options struct {
	// FullMesh is the number of members up to which all stream with each other.
	FullMesh int
	// Neighbours is how many a member has in a larger federation; default 6.
	Neighbours int
	// MostProbed is the number of members up to which gossip probes random ones; default 32.
	MostProbed int
	// Uses returns the current use of services. If it is nil, every service that is open to this cluster is in use.
	Uses func() Uses
	// WatchUses signals when Uses may have another result, until ctx ends. Nil: it never has.
	WatchUses func(ctx context.Context) <-chan struct{}
	// Fetch, if not nil, selects the members whose catalogues are fetched without a stream. A simulation that cannot
	// hold a million catalogues sets it.
	Fetch func(member string) bool
}
