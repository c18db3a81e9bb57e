package route

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config/draft"
	"isthmus.dev/isthmus/config/draft/preview"
	"isthmus.dev/isthmus/internal/terminal"
)

func newSetWeight(g *command.Globals) *cobra.Command {
	var previews bool
	var which, from, to string
	c := &cobra.Command{
		Use:   "set-weight [KIND/]NAME SUBSET=W[,SUBSET=W...]",
		Short: "Shift traffic between the subsets or backends of a route",
		Long: `Sets the weights of one route of a VirtualService. They must add up to 100. Name a destination by its
subset, or by its Service if it has none. A new destination is added, which starts a canary.

For a Gateway API route, such as an HTTPRoute, name the backends of one rule: SERVICE,
SERVICE.NAMESPACE or serviceimport/NAME. The rule must list them already. A name without KIND/ means
a VirtualService if there is one.

If several routes have these destinations, nothing is changed until you name one with --route. A
route with a match and a single destination counts only if no other does.

--preview shows the traffic shares before and after the change. It uses a request that the route
matches, from a sidecar or from the route's gateway.`,
		Example: `  isthmus --context west route set-weight reviews -n shop v1=90,v2=10
  isthmus --context west route set-weight reviews -n shop v1=50,v2=50 --preview
  isthmus --context west route set-weight httproute/reviews -n shop reviews=90,serviceimport/reviews=10`,
		Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			weights, err := draft.ParseWeights(args[1])
			if err != nil {
				return err
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				object, err := routeObject(ctx, g, cp, args[0])
				if err != nil {
					return err
				}
				next, err := draft.Weigh(object, which, weights)
				if err != nil {
					return err
				}
				if previews {
					return printPreview(ctx, &g.Printer, cp, next, from, to)
				}
				what := "now has weights " + draft.Text(weights)
				if _, all, _ := draft.RoutesOf(object); len(all) > 1 { // Weigh has read it
					what += " in route " + next.Route.Title()
				}
				return put(ctx, &g.Printer, cp, next, what)
			})
		},
	}
	c.Flags().StringVar(&which, "route", "", "the route or rule to change: its name, or its position as in 'isthmus route get'")
	c.Flags().BoolVar(&previews, "preview", false, "show the resulting traffic shares; change nothing")
	c.Flags().StringVar(&from, "from", "", "with --preview, the "+command.ClientUsage)
	c.Flags().StringVar(&to, "to", "", "with --preview, the destination: HOST[:PORT][/PATH]")
	return c
}

// put applies a draft if nobody has changed the object since.
func put(ctx context.Context, p *terminal.Printer, cp command.Client, next draft.Draft, what string) error {
	response, err := cp.Config.Apply(ctx, next.Request(false))
	if err != nil {
		return err
	}
	doc, old := command.ApplyReportOf(response), next.Old
	err = p.Print(terminal.View{Doc: doc, Names: []string{command.ResourceName(old.GetApiVersion(), old.GetKind(), old.GetName())}, Text: func(p *terminal.Printer) {
		command.PrintFindings(p, p.Progressf, doc.Findings)
		if doc.Applied {
			p.Printf("%s %s\n", terminal.Clean(draft.Name(old)), terminal.Clean(what))
		}
	}})
	if err == nil && !doc.Applied {
		return command.Refusal("nothing was changed: " + terminal.Count(max(1, command.ErrorsIn(doc.Findings)), "error"))
	}
	return err
}

// previewDoc is what set-weight --preview prints in JSON.
type previewDoc struct {
	Object   string            `json:"object"`
	Route    string            `json:"route"`
	From     string            `json:"from"`
	Host     string            `json:"host"`
	Request  string            `json:"request"` // the method and the path; empty for a connection
	Shares   []shiftDoc        `json:"shares"`
	Findings []command.Finding `json:"findings"`
}

// shiftDoc is the part of a caller's requests that a zone gets, 0..1; an empty cluster is nobody.
type shiftDoc struct {
	Cluster string  `json:"cluster"`
	Zone    *string `json:"zone"`
	Subset  *string `json:"subset"`
	Now     float64 `json:"now"`
	Then    float64 `json:"then"`
}

func printPreview(ctx context.Context, p *terminal.Printer, cp command.Client, next draft.Draft, from, to string) error {
	given := &adminpb.ExplainRequest{From: from}
	if _, err := command.ParseClient(cmp.Or(from, "-"), ""); err != nil {
		return err
	}
	if to != "" {
		if err := readTarget(given, to); err != nil {
			return err
		}
	}
	if !strings.ContainsAny(to, "/?") {
		given.Path = ""
	}
	shown, err := preview.Of(ctx, cp.Mesh, next, given)
	if err != nil {
		return err
	}
	tried, _ := cp.Config.Apply(ctx, next.Request(true)) // a user who may not write still gets the shares
	doc := previewDoc{
		Object: draft.Name(next.Old), Route: next.Route.ID, From: shown.From, Host: shown.Host, Request: shown.Request,
		Shares: []shiftDoc{}, Findings: command.FindingsOf(tried.GetFindings()),
	}
	for _, s := range shown.Shifts {
		doc.Shares = append(doc.Shares, shiftDoc{s.Cluster, terminal.Optional(s.Zone), terminal.Optional(s.Subset), s.Now, s.Then})
	}
	return p.Print(terminal.View{Doc: doc, Names: []string{doc.Object}, Text: func(p *terminal.Printer) {
		command.PrintFindings(p, p.Progressf, doc.Findings)
		p.Progressf("%s", terminal.Clean(fmt.Sprintf("this preview shows how route %s would split %s from %s to %s; nothing was changed",
			next.Route.Title(), cmp.Or(doc.Request, "connections"), doc.From, doc.Host)))
		grid := terminal.NewGrid("CLUSTER", "ZONE", "SUBSET", "BEFORE", "AFTER")
		for _, s := range doc.Shares {
			grid.Row(s.Cluster, terminal.Value(s.Zone), terminal.Value(s.Subset), terminal.Percent(s.Now), terminal.Percent(s.Then))
		}
		grid.Print(p, "no endpoints")
	}})
}
