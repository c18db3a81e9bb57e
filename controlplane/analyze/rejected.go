package analyze

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// rejected returns what proxies report of this cluster's object of a name, or of those that other clusters export.
func rejected(s *world.Snapshot, name mesh.ObjectName, exported bool) []mesh.Finding {
	all := s.Rejected.At(name)
	if all == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*all), func(f mesh.Finding) bool { return (f.File != "") != exported })
}
