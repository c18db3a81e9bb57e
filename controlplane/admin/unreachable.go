package admin

import (
	"context"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/mesh"
)

// members returns what cluster list shows at a moment.
func (c *Config) members(ctx context.Context, m *moment) (*admin.ListClustersResponse, error) {
	switch {
	case m.then != nil:
		return decoded(m.then.Clusters, &admin.ListClustersResponse{})
	case c.Federation == nil:
		return &admin.ListClustersResponse{}, nil
	}
	return c.Federation.ListClusters(ctx, &admin.ListClustersRequest{})
}

// describeExporters adds each service's owner, and marks the exporters that are drained or unreachable.
func describeExporters(all []*admin.Service, snapshot *world.Snapshot, members *admin.ListClustersResponse) {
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
				c.Routing = routingOf(exporter)
			}
		}
	}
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
