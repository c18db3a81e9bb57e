package kubernetes

import (
	"fmt"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// checkPins replaces the general check proxy-versions, which would ask for the restart of pinned proxies.
func checkPins(s *world.Snapshot, pins *installation.ProxyPins, own string, proxies []*adminpb.Proxy) []health.Check {
	if len(pins.Rows()) == 0 {
		return nil
	}
	var unpinned []string
	for _, p := range proxies {
		version := p.GetVersion()
		if !p.GetConnected() || version == "" || version == own {
			continue
		}
		namespace, name, _ := strings.Cut(p.GetInstance(), "/")
		w := s.Workloads.At(mesh.WorkloadName{Namespace: namespace, Name: name})
		pinned := pins.Tag(namespace) != "" && (w == nil || !w.Machine)
		if !pinned {
			unpinned = append(unpinned, fmt.Sprintf("%s (%s)", p.GetInstance(), version))
		}
	}
	versions := health.Check{ID: "proxy-versions", Status: health.OK, Message: "every proxy that is not pinned runs version " + own}
	if len(unpinned) > 0 {
		versions.Status = health.Warn
		versions.Message = fmt.Sprintf("the control plane is version %s, but these proxies run another version: %s", own,
			hint.Several(unpinned, 3))
		versions.Hint = "restart the workloads; proxy.tags does not apply to machines"
	}
	return []health.Check{versions}
}
