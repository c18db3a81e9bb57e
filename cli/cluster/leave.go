package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// leaveDoc is what cluster leave prints in JSON.
type leaveDoc struct {
	Cluster    string `json:"cluster"`
	Federation string `json:"federation"`
	// BurntUntil is when the name may be used again; null if the authority was not told.
	BurntUntil *string `json:"burntUntil"`
	// Carried are the members that have the cluster as a hub.
	Carried command.Carried `json:"carried,omitempty"`
}

func newClusterLeave(g *command.Globals) *cobra.Command {
	var yes, local bool
	c := &cobra.Command{
		Use:   "leave",
		Short: "Leave the federation",
		Long: `Removes this cluster from the federation. The command lists what will stop working, and asks for
confirmation in a terminal.

The command needs the authority cluster. With --local, this cluster leaves anyway, and counts as
an unreachable member until it is evicted.`,
		Example: "  isthmus --context west cluster leave",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var before *adminpb.StatusResponse
			var carried command.Carried
			err := command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) (err error) {
				if before, err = cp.Federation.Status(ctx, &adminpb.StatusRequest{}); err != nil || before.GetRole() != "member" {
					return err // who is no member cannot leave: the control plane says why
				}
				services, err := cp.Mesh.ListServices(ctx, &adminpb.ListServicesRequest{})
				if err != nil {
					return err
				}
				for _, line := range farewell(before, services.GetServices()) {
					g.Printer.Progressf("%s", terminal.Clean(line)) // names may be those of another cluster
				}
				carried, err = command.CarriedBy(ctx, cp.Federation, before.GetCluster())
				for _, line := range carried.Lines(before.GetCluster()) {
					g.Printer.Progressf("- %s", line)
				}
				return err
			})
			if err != nil {
				return err
			}
			if before.GetRole() == "member" && !yes && terminal.IsTerminal(g.In) {
				if err := g.Confirm(c.Context(), "leave the federation?"); err != nil {
					return fmt.Errorf("cluster %s stays in federation %s: %w", before.GetCluster(), before.GetFederation(), err)
				}
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				left, err := cp.Federation.Leave(ctx, &adminpb.LeaveRequest{Local: local})
				if err != nil {
					return err
				}
				doc := leaveDoc{Cluster: before.GetCluster(), Federation: before.GetFederation(), Carried: carried}
				if t := left.GetBurntUntilUnix(); t != 0 {
					until := time.Unix(t, 0).UTC().Format(time.RFC3339)
					doc.BurntUntil = &until
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"cluster/" + doc.Cluster}, Text: func(p *terminal.Printer) {
					p.Printf("cluster %s left federation %s\n", doc.Cluster, doc.Federation)
					if doc.BurntUntil == nil {
						p.Printf("the authority cluster was not notified; run there: isthmus cluster evict %s\n", doc.Cluster)
					}
				}})
			})
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	c.Flags().BoolVar(&local, "local", false, "leave even if the authority cluster is unreachable")
	return c
}

// mostNamed bounds the services that are named in a line.
const mostNamed = 10

// farewell says what a member loses by leaving. It is said before anything is done, so the time is that of a cluster that
// leaves now.
func farewell(before *adminpb.StatusResponse, services []*adminpb.Service) []string {
	name := before.GetCluster()
	lines := []string{fmt.Sprintf("cluster %s is about to leave federation %s:", name, before.GetFederation())}
	until := "until its certificates expire" // of a control plane that does not say it yet
	if t := before.GetLeaveBurnsUntilUnix(); t != 0 {
		until = "until " + time.Unix(t, 0).UTC().Format(time.RFC3339)
	}
	lines = append(lines, fmt.Sprintf("- the name %s is reserved: no cluster can join as %s %s; to return sooner, join under another name", name, name, until))
	var exports, imports []string
	for _, s := range services {
		elsewhere := slices.ContainsFunc(s.GetClusters(), func(c *adminpb.ServiceCluster) bool { return c.GetName() != before.GetCluster() })
		if s.GetExported() {
			exports = append(exports, s.GetName()+"."+s.GetNamespace())
		}
		if elsewhere {
			imports = append(imports, s.GetHost())
		}
	}
	if len(exports) > 0 {
		lines = append(lines, "- other clusters can no longer call its exported services: "+hint.Several(exports, mostNamed))
	}
	if len(imports) > 0 {
		lines = append(lines, "- it can no longer call these services in other clusters: "+hint.Several(imports, mostNamed))
	}
	return append(lines,
		"- its proxies keep serving local traffic, but their certificates are not renewed and no new workload can start; restart all workloads after it joins a federation again")
}
