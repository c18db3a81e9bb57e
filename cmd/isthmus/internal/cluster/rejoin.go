package cluster

import (
	"context"
	"slices"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/output"
)

// offerRotation asks a user at a terminal whether to rotate the root CA after a rejoin. It does not ask about a member
// that is ready, and so has its state, or where the control plane would not create the token.
func offerRotation(ctx context.Context, g *cli.Globals, name string) (rotate bool, err error) {
	if !output.IsTerminal(g.In) || !output.IsTerminal(g.Printer.Err) {
		return false, nil
	}
	var clusters []*admin.Cluster
	err = client.With(ctx, g, func(ctx context.Context, cp client.Client) error {
		r, err := cp.Federation.ListClusters(ctx, &admin.ListClustersRequest{})
		clusters = r.GetClusters()
		return err
	})
	leads := slices.ContainsFunc(clusters, func(c *admin.Cluster) bool { return c.GetSelf() && c.GetRole() == "authority" })
	absent := slices.ContainsFunc(clusters, func(c *admin.Cluster) bool { return c.GetName() == name && c.GetState() != "ready" })
	if err != nil || !leads || !absent {
		return false, err
	}
	g.Printer.Progressf("if cluster %s has lost its state, proxies accept its lost CA key until the root CA is rotated", name)
	err = g.Confirm(ctx, "rotate the root CA when it has rejoined?")
	if hint.CodeOf(err) == "declined" {
		return false, nil
	}
	return err == nil, err
}
