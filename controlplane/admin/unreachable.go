package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// members returns what cluster list shows at a moment.
func (c *Config) members(m *moment) (*adminpb.ListClustersResponse, error) {
	switch {
	case m.then != nil:
		return decoded(m.then.Clusters, &adminpb.ListClustersResponse{})
	case c.Federation == nil:
		return &adminpb.ListClustersResponse{}, nil
	}
	return c.Federation.Members(), nil
}

// lostMembers returns the members that cluster list does not show as ready, or whose catalogue is missing or lost.
func (s *meshServer) lostMembers(m *moment) (lost []*adminpb.Cluster, _ error) {
	trust := m.snapshot.Trust
	if trust == nil {
		return nil, nil
	}
	list, err := s.config.members(m)
	if err != nil {
		return nil, err
	}
	listed := map[mesh.ClusterName]*adminpb.Cluster{}
	for _, c := range list.GetClusters() {
		listed[mesh.ClusterName(c.GetName())] = c
	}
	for i := range trust.Members {
		name := trust.Members[i].Name
		state, catalogue := gossip.State(listed[name].GetState()), m.snapshot.Remote.At(name)
		if name != trust.Self && (catalogue == nil || unreachable(state, catalogue) != "") {
			lost = append(lost, cmp.Or(listed[name], &adminpb.Cluster{Name: string(name)}))
		}
	}
	return lost, nil
}

// checkPeers names the lost members.
func (s *meshServer) checkPeers(m *moment) health.Check {
	trust := m.snapshot.Trust
	if trust == nil {
		return health.Check{ID: "peers", Status: health.OK, Message: "none"}
	}
	members, err := s.lostMembers(m)
	if err != nil {
		return health.Check{ID: "peers", Status: health.Warn, Message: err.Error(), Hint: "check the control plane's log"}
	}
	var lost, states []string
	for _, c := range members {
		lost = append(lost, c.GetName())
		if state := c.GetState(); state != "" && state != string(gossip.Ready) {
			states = append(states, c.GetName()+": "+health.Condition(state, c.GetGatewayUp()))
		}
	}
	if len(lost) == 0 {
		return health.Check{ID: "peers", Status: health.OK, Message: fmt.Sprintf("%d reachable", max(0, len(trust.Members)-1))}
	}
	slices.Sort(lost)
	message := "cannot reach " + strings.Join(lost, ", ") + "; their last known state is used"
	if len(states) > 0 {
		message += " (" + hint.Several(states, 5) + ")"
	}
	return health.Check{ID: "peers", Status: health.Warn, Message: message,
		Hint: "check that they are running and that their east-west gateways are reachable; 'isthmus cluster list' shows the addresses"}
}

// describeExporters adds each service's owner, and marks the exporters that are drained or unreachable.
func describeExporters(all []*adminpb.Service, snapshot *world.Snapshot, members *adminpb.ListClustersResponse) {
	states := map[string]gossip.State{}
	for _, member := range members.GetClusters() {
		states[member.GetName()] = gossip.State(member.GetState())
	}
	for _, service := range all {
		name := mesh.ServiceName{Namespace: service.GetNamespace(), Name: service.GetName()}
		imported := snapshot.Imports.At(name)
		if imported == nil || service.GetHost() != string(name.ClusterSetHost()) {
			continue
		}
		service.Owner = string(imported.Owner)
		for _, c := range service.GetClusters() {
			cluster := mesh.ClusterName(c.GetName())
			catalogue, exporter := snapshot.Remote.At(cluster), imported.Exporter(cluster)
			c.Drained = exporter != nil && exporter.Drained
			if catalogue == nil || exporter == nil {
				continue
			}
			if c.Unreachable = string(unreachable(states[c.GetName()], catalogue)); c.Unreachable != "" {
				c.Routing, c.GatewayUp = routingOf(exporter), catalogue.GatewayUp
			}
			c.Outdated = c.Unreachable == "" && !catalogue.Reachable && catalogue.ReceivedUnixMs > 0
		}
	}
}

// warnOfLost names the unreachable members to which an explanation sends requests.
func (s *meshServer) warnOfLost(m *moment, out *adminpb.ExplainResponse) {
	members, _ := s.lostMembers(m) // the explanation holds without them
	var warnings []string
	for _, c := range members {
		if !slices.ContainsFunc(out.GetShares(), func(share *adminpb.ExplainShare) bool {
			return share.GetCluster() == c.GetName() && (share.GetPredicted() > 0 || share.GetChosen())
		}) {
			continue
		}
		state := "cluster " + c.GetName() + " is unreachable"
		if condition := health.Condition(c.GetState(), c.GetGatewayUp()); condition != "" && condition != string(gossip.Ready) {
			state = "cluster " + c.GetName() + ": " + condition
		}
		warnings = append(warnings, state+"; its endpoints are the last known ones")
	}
	out.Warning = strings.Join(warnings, "; ")
}

// unreachable returns suspect or dead, or "" for an exporter whose catalogue is current.
func unreachable(state gossip.State, c *mesh.Catalogue) gossip.State {
	switch {
	case state == gossip.Dead || state == gossip.Left:
		return gossip.Dead
	case state == gossip.Suspect || c.Lost:
		return gossip.Suspect
	}
	return ""
}

func routingOf(e *mesh.Exporter) string {
	switch {
	case e.Withdrawn:
		return "withdrawn"
	case e.Lost:
		return "demoted"
	}
	return "served"
}
