package checks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	// CallsWindow is short, so that the warning ends soon after the failures.
	CallsWindow = 15 * time.Second
	// A host is reported from this many unanswered calls, if they are at least a tenth of its calls.
	minUnanswered = 5
	// mostServices are named in a message.
	mostServices = 5
)

// Calls names the hosts whose calls get no response from an application, as this cluster's proxies count them.
// Readiness does not show that: an application can hang, and a route can lead only to endpoints that are down.
// There is no check if there are no such hosts.
func Calls(w telemetry.Window) []health.Check {
	type side struct {
		host     mesh.Host
		reporter traffic.Reporter
	}
	all, failed := map[side]uint64{}, map[side]uint64{}
	for row := range w.Rows() {
		if row.From != w.Self || row.Service == "" || row.Reporter == traffic.Passing {
			continue
		}
		for _, host := range countedHosts(&row.Series) {
			key := side{host, row.Reporter}
			all[key] += row.Ended()
			if unanswered(&row.Series) {
				failed[key] += row.Ended()
			}
		}
	}
	var hosts []string
	for key, n := range failed {
		if n >= minUnanswered && 10*n >= all[key] {
			hosts = append(hosts, traffic.DisplayName(key.host))
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	slices.Sort(hosts)
	return []health.Check{{
		ID: "calls", Status: health.Warn,
		Message: fmt.Sprintf("in the last %v, calls got no response from %s", CallsWindow, hint.Several(slices.Compact(hosts), mostServices)),
		Hint:    "'isthmus stat service NAME -n NS --why' shows the cause, and 'isthmus analyze' finds routes that lead to no pod",
	}}
}

// countedHosts returns the requested host, and the backend if a route chose another service.
func countedHosts(s *traffic.Series) []mesh.Host {
	if s.Backend == "" || stat.ServiceOf(s.Backend) == stat.ServiceOf(s.Service) {
		return []mesh.Host{s.Service}
	}
	return []mesh.Host{s.Service, s.Backend}
}

// unanswered reports whether a proxy ended the calls of a series with an error, or their client gave up.
// An application's own error response has no flags, and FI marks an injected fault.
func unanswered(s *traffic.Series) bool {
	if s.Protocol == mesh.TCP {
		// A client's proxy keeps the flag of a failed first attempt. A server's makes only one attempt.
		return s.Failed() || s.Reporter == traffic.Destination && s.Unreached()
	}
	return s.Failed() && s.Flags != "" && !slices.Contains(strings.Split(s.Flags, ","), "FI")
}
