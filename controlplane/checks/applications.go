package checks

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Applications names the applications that run and cannot be reached all the same, by what the agents of registered
// workloads say.
func Applications(registered immutable.Map[mesh.WorkloadName, mesh.Workload], said map[mesh.WorkloadName]proxies.Facts) health.Check {
	var loopback, nobody []string
	for name, facts := range said {
		if registered.At(name) == nil {
			continue
		}
		up := slices.ContainsFunc(facts.Ports, func(p proxies.Port) bool { return p.State == proxies.Up })
		for _, p := range facts.Ports {
			switch {
			case p.LoopbackOnly:
				loopback = append(loopback, fmt.Sprintf("%s on port %d", name, p.Number))
			case p.State == proxies.Down && up: // one that is down altogether may just be starting
				nobody = append(nobody, fmt.Sprintf("%s on port %d", name, p.Number))
			}
		}
	}
	slices.Sort(loopback)
	slices.Sort(nobody)
	check := health.Check{ID: "applications", Status: health.OK, Message: "every running application listens on its services' target ports"}
	switch {
	case len(loopback) > 0:
		check.Status, check.Message = health.Warn, "applications listen only on 127.0.0.1, so other workloads cannot reach them: "+strings.Join(loopback, ", ")
		check.Hint = "configure them to listen on 0.0.0.0"
	case len(nobody) > 0:
		check.Status, check.Message = health.Warn, "nothing responds on a service's target port: "+strings.Join(nobody, ", ")
		check.Hint = "correct the service's targetPort (see 'isthmus get services -A -o yaml'), or configure the application to listen on it"
	}
	return check
}
