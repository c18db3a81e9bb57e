package route

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config/draft"
	"isthmus.dev/isthmus/internal/terminal"
)

func newSetWeight(g *command.Globals) *cobra.Command {
	var preview bool
	var from, to string
	c := &cobra.Command{
		Use:   "set-weight [KIND/]NAME SUBSET=W[,SUBSET=W...]",
		Short: "Shift traffic between the subsets or backends of a route",
		Long: `Sets the subset weights of a VirtualService. The weights must add up to 100. A subset that is not
yet a destination is added to the catch-all route, which starts a canary. A route with match
conditions and a single destination is not changed. Name a destination without a subset by its
Service.

For a Gateway API route, such as an HTTPRoute, name its backends instead of subsets: SERVICE,
SERVICE.NAMESPACE or serviceimport/NAME. The route must list them already. A name without KIND/ means
a VirtualService if there is one.

--preview shows the traffic shares of the first workload in the namespace, or of --from, before and
after the change.`,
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
				next, err := draft.Weigh(object, weights)
				if err != nil {
					return err
				}
				if preview {
					return printPreview(ctx, &g.Printer, cp, next, from, to)
				}
				return put(ctx, &g.Printer, cp, next, "now has weights "+draft.Text(weights))
			})
		},
	}
	c.Flags().BoolVar(&preview, "preview", false, "show the resulting traffic shares; change nothing")
	c.Flags().StringVar(&from, "from", "", "with --preview: the client workload, INSTANCE[.NAMESPACE]")
	c.Flags().StringVar(&to, "to", "", "with --preview: the destination, HOST[:PORT][/PATH] (default: the route's first host)")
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
	Object string     `json:"object"`
	From   string     `json:"from"`
	Host   string     `json:"host"`
	Shares []shiftDoc `json:"shares"`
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
	namespace := next.Old.GetNamespace()
	if from == "" {
		proxies, err := cp.Mesh.ProxyStatus(ctx, &adminpb.ProxyStatusRequest{})
		if err != nil {
			return err
		}
		if from, err = draft.AnyCaller(proxies, namespace); err != nil {
			return err
		}
	}
	if to == "" {
		route, err := draft.RouteOf(next.Old)
		if err != nil {
			return err
		}
		to = draft.FullHost(append(route.Hosts, "")[0], namespace)
	}
	request := &adminpb.ExplainRequest{From: from, Namespace: namespace, Method: "GET"}
	if err := readTarget(request, to); err != nil {
		return err
	}
	now, err := cp.Mesh.Explain(ctx, request)
	if err != nil {
		return err
	}
	request.Changes = []*adminpb.ExplainChange{next.Change()}
	then, err := cp.Mesh.Explain(ctx, request)
	if err != nil {
		return err
	}
	preview := draft.PreviewOf(now, then)
	doc := previewDoc{Object: draft.Name(next.Old), From: preview.From, Host: preview.Host, Shares: []shiftDoc{}}
	for _, s := range preview.Shifts {
		doc.Shares = append(doc.Shares, shiftDoc{s.Cluster, terminal.Optional(s.Zone), terminal.Optional(s.Subset), s.Now, s.Then})
	}
	return p.Print(terminal.View{Doc: doc, Names: []string{doc.Object}, Text: func(p *terminal.Printer) {
		p.Progressf("this preview shows how requests from %s to %s would be split; nothing was changed", terminal.Clean(doc.From), terminal.Clean(doc.Host))
		grid := terminal.NewGrid("CLUSTER", "ZONE", "SUBSET", "BEFORE", "AFTER")
		for _, s := range doc.Shares {
			grid.Row(s.Cluster, terminal.Value(s.Zone), terminal.Value(s.Subset), terminal.Percent(s.Now), terminal.Percent(s.Then))
		}
		grid.Print(p, "no endpoints")
	}})
}
