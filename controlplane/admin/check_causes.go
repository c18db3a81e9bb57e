package admin

import (
	"regexp"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// markConsequences sets CausedBy in the warnings that unreachable members fully explain, which the check "peers" reports.
// A warning that also concerns anything else stays a warning of its own. calls is the window of the check "calls".
func markConsequences(checks []*adminpb.Check, snapshot *world.Snapshot, now time.Time, calls telemetry.Window) {
	lost := func(c mesh.ClusterName) bool {
		if snapshot.Trust == nil || c == snapshot.Trust.Self {
			return false
		}
		_, member := snapshot.Trust.Member(c)
		catalogue := snapshot.Remote.At(c)
		return member && (catalogue == nil || catalogue.Lost)
	}
	for _, c := range checks {
		if health.Status(c.GetStatus()) != health.Warn {
			continue
		}
		explained := false
		switch c.GetId() {
		case "streams", "freshness":
			names := namedCluster.FindAllStringSubmatch(c.GetMessage(), -1)
			explained = len(names) > 0 && !slices.ContainsFunc(names, func(m []string) bool { return !lost(mesh.ClusterName(m[1])) })
		case "services":
			explained = !slices.ContainsFunc(unready(snapshot, now), func(s *adminpb.Service) bool {
				return slices.ContainsFunc(s.GetClusters(), func(c *adminpb.ServiceCluster) bool {
					return c.GetTotal() > 0 && !lost(mesh.ClusterName(c.GetName()))
				})
			})
		case "calls":
			explained = len(checkCalls(calls.Only(func(r *telemetry.Row) bool { return !ledToLost(snapshot, r, lost) }))) == 0
		}
		if explained {
			c.CausedBy = "peers"
		}
	}
}

// namedCluster finds the members in the messages of the checks "streams" and "freshness", which name one in each clause.
var namedCluster = regexp.MustCompile(`cluster "([^"]+)"`)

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
