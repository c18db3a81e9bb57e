package federation

import (
	"slices"

	"isthmus.dev/isthmus/mesh/limits"
)

// Limits returns what expires or fills in this cluster's part of the federation.
func (c *Core) Limits() []limits.Reading {
	return slices.Concat(c.checker.Limits(), c.links.Limits(), c.Audit().Limits(), c.OwnAudit().Limits())
}
