package resource

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// usualSpan is how long ago the first moment of a comparison is, if nobody says it.
const usualSpan = 10 * time.Minute

// differenceDoc is one thing that is another than it was.
type differenceDoc struct {
	Kind    string  `json:"kind"` // Cluster, Endpoints, Finding, Federation, Proxy, Root, Service, or that of an object
	Name    string  `json:"name"`
	Cluster *string `json:"cluster"` // of endpoints, or of another member's object
	Before  *string `json:"before"`  // null: there was none
	After   *string `json:"after"`   // null: there is none any more
}

// differencesDoc are all that are told.
type differencesDoc struct {
	terminal.List[differenceDoc]
	Rest uint32 `json:"rest"` // that are left out, for there are too many
	// Missing are the members whose routes and policies could not be compared for the whole period.
	Missing []string `json:"missing,omitempty"`
}

func newDiff(g *command.Globals) *cobra.Command {
	var from, to string
	c := &cobra.Command{
		Use:   "diff",
		Short: "Compare the mesh's state at two times in the past hour",
		Long: `Compares cluster membership, root CAs, services and their healthy endpoints, configuration, findings
and proxies at two times. Other members' routes and policies are included if an ObserverGrant covers them.

The control plane keeps one hour of history in memory, at one-second resolution, and loses it on
restart. Only 'isthmus events' shows a change that was reverted in between. The exit code is 2 if
there are differences.`,
		Example: `  isthmus --context east diff
  isthmus --context east diff --from 30m --to 10m -o json`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			request, now := &adminpb.CompareRequest{}, time.Now()
			for _, one := range []struct {
				text string
				into *int64
			}{{from, &request.FromUnixMs}, {to, &request.ToUnixMs}} {
				at, err := adminrpc.ParseAsOf(one.text, now)
				if err != nil {
					return hint.Code(err, exit.CodeUsage)
				}
				if !at.IsZero() {
					*one.into = at.UnixMilli()
				}
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				if from == "" {
					past, err := cp.Mesh.Past(ctx, &adminpb.PastRequest{})
					if err != nil {
						return err
					}
					request.FromUnixMs = max(past.GetFromUnixMs(), past.GetNowUnixMs()-usualSpan.Milliseconds())
				}
				r, err := cp.Mesh.Compare(ctx, request)
				if err != nil {
					return err
				}
				if err := printDifferences(&g.Printer, r); err != nil || len(r.GetDifferences()) == 0 {
					return err
				}
				return exit.Silently(exit.Differences)
			})
		},
	}
	c.Flags().StringVar(&from, "from", "", "start time, as a duration ago or a timestamp (default 10m, or when the control plane started)")
	c.Flags().StringVar(&to, "to", "now", "end time, as a duration ago or a timestamp")
	return c
}

func printDifferences(p *terminal.Printer, r *adminpb.CompareResponse) error {
	docs := []differenceDoc{}
	var names []string
	for _, d := range r.GetDifferences() {
		docs = append(docs, differenceDoc{d.GetKind(), d.GetName(), terminal.Optional(d.GetCluster()), terminal.Optional(d.GetBefore()), terminal.Optional(d.GetAfter())})
		names = append(names, d.GetKind()+" "+d.GetName())
	}
	return p.Print(terminal.View{Doc: differencesDoc{terminal.NewList("DifferenceList", docs), r.GetRest(), r.GetMissing()}, Names: names, Text: func(p *terminal.Printer) {
		grid := terminal.NewGrid("KIND", "NAME", "CLUSTER", "BEFORE", "AFTER")
		for _, d := range docs {
			grid.Cells(terminal.Cell{Text: d.Kind}, terminal.Cell{Text: d.Name}, terminal.Cell{Text: terminal.OrNone(d.Cluster, "%s")}, terminal.Cell{Text: terminal.OrNone(d.Before, "%s")}, terminal.Cell{Text: terminal.OrNone(d.After, "%s")})
		}
		grid.Print(p, "no differences")
		if missing := r.GetMissing(); len(missing) > 0 {
			p.Progressf("routes and policies are not fully compared for %s", terminal.Clean(strings.Join(missing, ", ")))
		}
		if r.GetRest() > 0 {
			p.Progressf("%s", fmt.Sprintf("%d more not shown", r.GetRest()))
		}
	}})
}
