package admin

import (
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/checks"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// markConsequences sets CausedBy in the warnings that unreachable members fully explain, which the check "peers" reports,
// or the check that knows why they are unreachable.
// A warning that also concerns anything else stays a warning of its own. calls is the window of the check "calls".
func markConsequences(all []health.Check, snapshot *world.Snapshot, now time.Time, calls telemetry.Window) {
	lost := func(c mesh.ClusterName) bool {
		if snapshot.Trust == nil || c == snapshot.Trust.Self {
			return false
		}
		_, member := snapshot.Trust.Member(c)
		catalogue := snapshot.Remote.At(c)
		return member && (catalogue == nil || catalogue.Lost)
	}
	for i, c := range all {
		if c.Status != health.Warn {
			continue
		}
		explained := false
		switch c.ID {
		case "streams", "freshness":
			explained = len(c.Members) > 0 && !slices.ContainsFunc(c.Members, func(m mesh.ClusterName) bool { return !lost(m) })
		case "services":
			explained = !slices.ContainsFunc(unready(snapshot, now), func(s *adminpb.Service) bool {
				return slices.ContainsFunc(s.GetClusters(), func(c *adminpb.ServiceCluster) bool {
					return c.GetTotal() > 0 && !lost(mesh.ClusterName(c.GetName()))
				})
			})
		case "calls":
			explained = len(checks.Calls(calls.Only(func(r *telemetry.Row) bool { return !ledToLost(snapshot, r, lost) }))) == 0
		}
		if explained {
			all[i].CausedBy = "peers"
		} else if cause := slices.IndexFunc(all, func(o health.Check) bool { return isolates(o, c.Members) }); cause >= 0 && cause != i {
			all[i].CausedBy = all[cause].ID
		}
	}
}

// isolates reports whether a check is why all of some members are unreachable.
func isolates(c health.Check, members []mesh.ClusterName) bool {
	other := func(m mesh.ClusterName) bool { return !slices.Contains(c.Members, m) }
	return c.Isolates && len(members) > 0 && !slices.ContainsFunc(members, other)
}

// ledToLost reports whether calls went to a lost cluster, or found no endpoint of a service that one exports.
func ledToLost(snapshot *world.Snapshot, r *telemetry.Row, lost func(mesh.ClusterName) bool) bool {
	if r.Destination.Cluster != "" {
		return lost(r.Destination.Cluster)
	}
	service, _, _ := mesh.ParseHost(r.Service)
	if imported := snapshot.Imports.At(service); imported != nil && r.Service == service.ClusterSetHost() {
		for _, e := range imported.Exporters {
			if lost(e.Cluster) {
				return true
			}
		}
	}
	return false
}
