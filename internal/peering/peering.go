// Package peering has the options that decide with which members of a federation a control plane keeps streams.
package peering

import "context"

// DefaultFullMesh is the default of [Options].FullMesh.
const DefaultFullMesh = 16

// Uses reports whether this cluster's traffic depends on a service that another cluster exports.
type Uses func(cluster, namespace, name string) bool

// Options work with their zero values.
type Options struct {
	// FullMesh is the number of members up to which all stream with each other.
	FullMesh int
	// Rings is the number of pairs of neighbours that a member has in a larger federation; default 3.
	Rings int
	// Uses returns the current use of services. If it is nil, every service that is open to this cluster is in use.
	Uses func() Uses
	// WatchUses signals when Uses may have another result, until ctx ends. Nil: it never has.
	WatchUses func(ctx context.Context) <-chan struct{}
	// Fetch, if not nil, selects the members whose catalogues are fetched without a stream. A simulation that cannot
	// hold a million catalogues sets it.
	Fetch func(member string) bool
}
