package command

import (
	"context"
	"fmt"
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// CarriedMember is a member behind a hub that is about to stop.
type CarriedMember struct {
	Name string `json:"name"`
	// OtherHubs are the ready hubs that it keeps. Without one, no other cluster can reach it.
	OtherHubs []string `json:"otherHubs"`
}

// Carried is what drain, leave, evict and whatif report about hubs.
type Carried []CarriedMember

// CarriedBy returns the members behind any of some clusters.
func CarriedBy(ctx context.Context, federation adminrpc.FederationClient, hubs ...string) (all Carried, err error) {
	members, err := federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
	if err != nil {
		return nil, err
	}
	stops, ready := func(name string) bool { return slices.Contains(hubs, name) }, map[string]bool{}
	for _, m := range members.GetClusters() {
		ready[m.GetName()] = m.GetState() == "ready" && !stops(m.GetName())
	}
	for _, m := range members.GetClusters() {
		if slices.ContainsFunc(m.GetVia(), stops) {
			all = append(all, CarriedMember{m.GetName(), slices.DeleteFunc(m.GetVia(), func(hub string) bool { return !ready[hub] })})
		}
	}
	return all, nil
}

// Lines describes what the members lose with the hubs.
func (c Carried) Lines(hubs ...string) (lines []string) {
	const mostNamed = 10
	var cutOff, moved []string
	for _, m := range c {
		if len(m.OtherHubs) == 0 {
			cutOff = append(cutOff, m.Name)
		} else {
			moved = append(moved, m.Name)
		}
	}
	add := func(members []string, format string) {
		if len(members) > 0 {
			lines = append(lines, terminal.Clean(fmt.Sprintf(format, hint.Several(hubs, mostNamed), hint.Several(members, mostNamed))))
		}
	}
	add(cutOff, "without %s, no ready hub carries traffic to %s; add one there with 'isthmus cluster set-gateway --via'")
	add(moved, "without %s, open connections to %s may close, and new ones use another hub")
	return lines
}
