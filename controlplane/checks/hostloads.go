package checks

import (
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/controlplane/proxies"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/xds/hostload"
)

// loadFailureAge is how long a failed load is reported. Most happen while the control plane is down, so check sees them afterwards.
const loadFailureAge = 10 * time.Minute

// HostLoads reports the sidecars that recently failed to load a host on demand. It returns no check if there are none.
func HostLoads(reports map[mesh.WorkloadName]proxies.Facts, now time.Time) []health.Check {
	var failed []string
	for name, facts := range reports {
		if f := facts.LoadFailure; f != nil && now.Sub(f.Time) < loadFailureAge {
			failed = append(failed, fmt.Sprintf("%s could not load %s %s ago (%s)", name, f.Target, max(now.Sub(f.Time), 0).Round(time.Second), f.Reason))
		}
	}
	if len(failed) == 0 {
		return nil
	}
	slices.Sort(failed)
	return []health.Check{{
		ID: "host-loads", Status: health.Warn, Message: "DNS queries or connections have failed: " + hint.Several(failed, 5),
		Hint: "a sidecar needs the control plane for a host that its reserve lacks; to preload hosts, list them in a Sidecar (docs/operations/load-on-demand.md)",
	}}
}

// HostReserve warns if the cluster has too many hosts for sidecars to keep a reserve.
func HostReserve(s *world.Snapshot) []health.Check {
	hosts := s.Services.Len() + s.Imports.Len()
	if hosts <= hostload.MaxReserveHosts || s.Mesh != nil && s.Mesh.LoadAllHosts {
		return nil
	}
	return []health.Check{{
		ID: "host-reserve", Status: health.Warn,
		Message: fmt.Sprintf("sidecars keep no reserve, because the cluster has %d hosts (limit %d)", hosts, hostload.MaxReserveHosts),
		Hint:    "the first use of a host needs the control plane; to preload hosts, list them in a Sidecar (docs/operations/load-on-demand.md)",
	}}
}
