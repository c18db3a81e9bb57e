package checks

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Applications names the running applications that do not listen on a Service's target port, as their agents report. There is
// no check if none is found but an agent could not look.
func Applications(registered immutable.Map[mesh.WorkloadName, mesh.Workload], said map[mesh.WorkloadName]proxies.Facts) []health.Check {
	var loopback, closed []string
	measured := true
	for name, facts := range said {
		w := registered.At(name)
		if w == nil || w.Terminating {
			continue
		}
		measured = measured && (facts.PortsChecked || !w.Ready)
		up := slices.ContainsFunc(facts.Ports, func(p proxies.Port) bool { return p.State == proxies.Up })
		for _, p := range facts.Ports {
			switch {
			case p.LoopbackOnly:
				loopback = append(loopback, fmt.Sprintf("%s on port %d", name, p.Number))
			case p.State == proxies.Down && up: // one that is down altogether may just be starting
				closed = append(closed, fmt.Sprintf("%s on port %d", name, p.Number))
			}
		}
		if !w.Ready {
			continue
		}
		for _, port := range facts.LoopbackPorts {
			loopback = append(loopback, fmt.Sprintf("%s on port %d", name, port))
		}
		for _, port := range facts.ClosedPorts {
			closed = append(closed, fmt.Sprintf("%s on port %d", name, port))
		}
	}
	slices.Sort(loopback)
	slices.Sort(closed)
	const everywhere = "all addresses (0.0.0.0, or :: for IPv6)"
	check := health.Check{ID: "applications", Status: health.Warn}
	switch {
	case len(loopback) > 0:
		check.Message = "applications listen only on 127.0.0.1 or ::1, so other workloads cannot reach them: " + hint.Several(loopback, 10)
		check.Hint = "configure them to listen on " + everywhere
	case len(closed) > 0:
		check.Message = "nothing responds on a service's target port: " + hint.Several(closed, 10)
		check.Hint = "correct the Service's targetPort, or configure the application to listen on that port at " + everywhere
	case measured:
		check.Status, check.Message = health.OK, "every running application listens on its services' target ports"
	default:
		return nil
	}
	return []health.Check{check}
}
