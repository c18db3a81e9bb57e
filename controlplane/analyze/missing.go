package analyze

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// MissingDestinations describes the Services, ports and subsets that a service's routes name for the clients of a namespace,
// and that do not exist.
func MissingDestinations(s *world.Snapshot, service mesh.ServiceName, namespace string) (out []string) {
	for _, host := range []mesh.Host{service.LocalHost(), service.ClusterSetHost()} {
		h := build.Host(s, host)
		if h == nil || h.For(namespace).Traffic == nil {
			continue
		}
		for _, target := range resolvedTargets(h, h.For(namespace), lookupFor(s, h, namespace)) {
			if target.Problem != "" && !slices.Contains(out, target.Problem) {
				out = append(out, target.Problem)
			}
		}
	}
	return out
}
