// Package route implements the traffic management commands: `isthmus route`, `explain`, `whatif`, `authz`, `service` and `ratelimit`.
package route

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config/draft"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

// Commands returns the top-level commands of this package.
func Commands(g *command.Globals) []*cobra.Command {
	return []*cobra.Command{newRoute(g), newExplain(g), newWhatIf(g), newAuthz(g), newPolicy(g), newService(g), newRateLimit(g)}
}

func newRoute(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "route", Short: "Inspect routing rules and shift traffic", Example: "  isthmus --context west route list"}
	c.AddCommand(newRouteList(g), newRouteGet(g), newSetWeight(g), newRouteDiff(g), newRouteHistory(g), newRouteUndo(g))
	return c
}

// routeDoc is one rule for one host in JSON.
type routeDoc struct {
	Host       string          `json:"host"`
	Object     string          `json:"object"`
	Producer   *string         `json:"producer"`   // null: this cluster wrote it
	AcceptedBy []acceptanceDoc `json:"acceptedBy"` // null: it is not known, as of the past
}

// acceptanceDoc is what one cluster made of a rule.
type acceptanceDoc struct {
	Cluster  string  `json:"cluster"`
	Accepted bool    `json:"accepted"`
	Reason   *string `json:"reason"` // null: it is in force as it was written
}

func newRouteList(g *command.Globals) *cobra.Command {
	return g.Dated(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List routing rules and the clusters that accept them",
		Long: `Lists the VirtualServices, Gateway API routes and DestinationRules that apply in this cluster, including
those imported from other clusters. It shows whether each importing cluster has accepted them, except
with --at. -n limits the list to one namespace.`,
		Example: "  isthmus --context west route list -n shop",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				routes, err := listRoutes(ctx, g, cp, g.Namespace, "")
				if err != nil {
					return err
				}
				return g.Printer.Print(routesView(routes, func(p *terminal.Printer) { printRoutes(p, routes) }))
			})
		},
	})
}

func newRouteGet(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "get [KIND/]NAME",
		Short:   "Show the destinations of a VirtualService or Gateway API route, and the clusters that accept it",
		Example: "  isthmus --context west route get reviews -n shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				routes, err := listRoutes(ctx, g, cp, g.NamespaceOrDefault(), path.Base(args[0]))
				if err != nil {
					return err
				}
				object, err := routeObject(ctx, g, cp, args[0])
				if err != nil && len(routes) == 0 {
					return err
				}
				var written []draft.Route
				if object != nil {
					if _, written, err = draft.RoutesOf(object); err != nil {
						return err
					}
				}
				return g.Printer.Print(routesView(routes, func(p *terminal.Printer) {
					if object != nil {
						printDestinations(p, written)
						p.Printf("\n")
					}
					printRoutes(p, routes)
				}))
			})
		},
	}
}

func routesView(routes []routeDoc, text func(*terminal.Printer)) terminal.View {
	names := terminal.Map(routes, func(r routeDoc) string { return r.Object })
	return terminal.View{Doc: terminal.NewList("RouteList", routes), Names: names, Text: text}
}

func listRoutes(ctx context.Context, g *command.Globals, cp command.Client, namespace, name string) ([]routeDoc, error) {
	response, err := cp.Mesh.ListRoutes(ctx, &adminpb.ListRoutesRequest{Namespace: namespace, Name: name})
	if err != nil {
		return nil, err
	}
	out := []routeDoc{}
	for _, r := range response.GetRoutes() {
		doc := routeDoc{Host: r.GetHost(), Object: r.GetObject(), Producer: terminal.Optional(r.GetProducer()), AcceptedBy: []acceptanceDoc{}}
		for _, a := range r.GetAcceptedBy() {
			doc.AcceptedBy = append(doc.AcceptedBy, acceptanceDoc{a.GetCluster(), a.GetAccepted(), terminal.Optional(a.GetReason())})
		}
		if doc.Producer == nil && !g.At.IsZero() {
			doc.AcceptedBy = nil
		}
		out = append(out, doc)
	}
	return out, nil
}

// printRoutes prints a line a rule, and below each why a cluster does not follow it.
func printRoutes(p *terminal.Printer, routes []routeDoc) {
	grid := terminal.NewGrid("HOST", "OBJECT", "FROM", "ACCEPTED BY", "PROBLEMS")
	for _, r := range routes {
		color := terminal.Plain
		var accepted, reasons []string
		for _, a := range r.AcceptedBy {
			if a.Accepted {
				accepted = append(accepted, a.Cluster)
			}
			if a.Reason != nil || !a.Accepted {
				reasons = append(reasons, a.Cluster+": "+terminal.Value(a.Reason))
				color = terminal.Yellow
			}
		}
		from := "this cluster"
		if r.Producer != nil {
			from = *r.Producer
		}
		grid.Cells(terminal.Cell{Text: r.Host}, terminal.Cell{Text: r.Object}, terminal.Cell{Text: from}, terminal.Cell{Text: strings.Join(accepted, ", ")},
			terminal.Cell{Text: strings.Join(reasons, "; "), Color: color})
	}
	grid.Print(p, "no routing rules")
}

// printDestinations prints the routes of a VirtualService.
func printDestinations(p *terminal.Printer, routes []draft.Route) {
	grid := terminal.NewGrid("ROUTE", "MATCHES", "DESTINATION", "SUBSET", "WEIGHT")
	for _, r := range routes {
		title, match := r.Title(), cmp.Or(r.Match, "all")
		if len(r.Destinations) == 0 {
			grid.Row(title, match, "", "", "")
		}
		for _, d := range r.Destinations {
			grid.Row(title, match, d.Host, d.Subset, fmt.Sprint(d.Weight))
			title, match = "", ""
		}
	}
	grid.Print(p, "no routes")
}

// routeObject reads the object that NAME or KIND/NAME means. A plain name is a VirtualService's, or else a Gateway API route's.
func routeObject(ctx context.Context, g *command.Globals, cp command.Client, reference string) (*adminpb.Object, error) {
	if g.AllNamespaces {
		return nil, exit.Usagef("-A cannot be used with a name; specify the namespace of %s with -n", reference)
	}
	kinds, name, err := draft.Reference(reference, "/")
	if err != nil {
		return nil, err
	}
	var first error
	for _, kind := range kinds {
		response, err := cp.Config.Get(ctx, &adminpb.GetRequest{Kind: kind, Namespace: g.NamespaceOrDefault(), Name: name})
		if err == nil && len(response.GetObjects()) == 1 {
			return response.GetObjects()[0], nil
		} else if err == nil {
			return nil, fmt.Errorf("the control plane returned %d objects for %s", len(response.GetObjects()), name)
		}
		if first == nil {
			first = command.ExplainMissing(err, kind, g.NamespaceOrDefault(), name)
		}
		if status.Code(err) != codes.NotFound {
			break
		}
	}
	return nil, first
}
