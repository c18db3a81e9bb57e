package checks

import (
	"fmt"

	"isthmus.dev/isthmus/controlplane/proxies/xdsserver"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Releases fails while the control plane rejects a proxy or a member because of its release.
func Releases(s *world.Snapshot, proxies []xdsserver.ProxyStatus, members []mesh.ClusterName) []health.Check {
	var rejected []string
	for _, name := range members {
		rejected = append(rejected, "cluster "+string(name))
	}
	for _, p := range proxies {
		name := mesh.WorkloadName{Namespace: p.ID.Namespace, Name: p.ID.Instance}
		if p.Unsupported && (p.ID.Kind == mesh.EastWest || s.Workloads.At(name) != nil) { // a replaced pod keeps its record for a while
			rejected = append(rejected, fmt.Sprintf("proxy %s (%s)", name, p.Version))
		}
	}
	if len(rejected) == 0 {
		return nil
	}
	return []health.Check{{
		ID: "releases", Status: health.Fail,
		Message: "these run an unsupported release, and get no updates from this control plane: " + hint.Several(rejected, 10),
		Hint: fmt.Sprintf("upgrade them to %s or %s; for a proxy, remove its pin from proxy.tags and restart the pod, or upgrade the machine",
			version.Name(version.Release-1), version.Name(version.Release)),
	}}
}
