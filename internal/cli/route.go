package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/cli/draft"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/output"
)

func newRoute(g *Globals) *cobra.Command {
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

func newRouteList(g *Globals) *cobra.Command {
	return g.dated(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List routing rules and the clusters that accept them",
		Long: `Lists the VirtualServices and DestinationRules that apply in this cluster, including those imported
from other clusters. An export carries the service's VirtualService and DestinationRule to other
clusters. The command queries each importing cluster to show whether that cluster accepted them.
This acceptance status is available only for the present, not with --at. -n limits the list to one
namespace.`,
		Example: "  isthmus --context west route list -n shop",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return g.with(c.Context(), func(ctx context.Context, cp client) error {
				routes, err := g.routes(ctx, cp, g.Namespace, "")
				if err != nil {
					return err
				}
				return g.Printer.Print(routesView(routes, func(p *output.Printer) { printRoutes(p, routes) }))
			})
		},
	})
}

func newRouteGet(g *Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "get VIRTUALSERVICE",
		Short:   "Show a VirtualService's destinations and the clusters that accept it",
		Example: "  isthmus --context west route get reviews -n shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return g.with(c.Context(), func(ctx context.Context, cp client) error {
				routes, err := g.routes(ctx, cp, g.namespace(), args[0])
				if err != nil {
					return err
				}
				object, err := g.virtualService(ctx, cp, args[0])
				if err != nil && len(routes) == 0 {
					return err
				}
				var route draft.Route
				if object != nil {
					if route, err = draft.RouteOf(object); err != nil {
						return err
					}
				}
				return g.Printer.Print(routesView(routes, func(p *output.Printer) {
					if object != nil {
						printDestinations(p, route)
						p.Printf("\n")
					}
					printRoutes(p, routes)
				}))
			})
		},
	}
}

func routesView(routes []routeDoc, text func(*output.Printer)) output.View {
	var names []string
	for _, r := range routes {
		names = append(names, r.Object)
	}
	return output.View{Doc: listDoc[routeDoc]{apiVersion, "RouteList", routes}, Names: names, Text: text}
}

func (g *Globals) routes(ctx context.Context, cp client, namespace, name string) ([]routeDoc, error) {
	response, err := cp.mesh.ListRoutes(ctx, &admin.ListRoutesRequest{Namespace: namespace, Name: name})
	if err != nil {
		return nil, err
	}
	out := []routeDoc{}
	for _, r := range response.GetRoutes() {
		doc := routeDoc{Host: r.GetHost(), Object: r.GetObject(), Producer: known(r.GetProducer()), AcceptedBy: []acceptanceDoc{}}
		for _, a := range r.GetAcceptedBy() {
			doc.AcceptedBy = append(doc.AcceptedBy, acceptanceDoc{a.GetCluster(), a.GetAccepted(), known(a.GetReason())})
		}
		if doc.Producer == nil && !g.at.IsZero() {
			doc.AcceptedBy = nil
		}
		out = append(out, doc)
	}
	return out, nil
}

// printRoutes prints a line a rule, and below each why a cluster does not follow it.
func printRoutes(p *output.Printer, routes []routeDoc) {
	grid := output.NewGrid("HOST", "OBJECT", "FROM", "ACCEPTED BY", "PROBLEMS")
	for _, r := range routes {
		color := output.Plain
		var accepted, reasons []string
		for _, a := range r.AcceptedBy {
			if a.Accepted {
				accepted = append(accepted, a.Cluster)
			}
			if a.Reason != nil || !a.Accepted {
				reasons = append(reasons, a.Cluster+": "+orDash(a.Reason))
				color = output.Yellow
			}
		}
		from := "this cluster"
		if r.Producer != nil {
			from = *r.Producer
		}
		grid.Cells(output.Cell{Text: r.Host}, output.Cell{Text: r.Object}, output.Cell{Text: from}, output.Cell{Text: strings.Join(accepted, ", ")},
			output.Cell{Text: strings.Join(reasons, "; "), Color: color})
	}
	grid.Print(p, "no routing rules")
}

// printDestinations prints the routes of a VirtualService.
func printDestinations(p *output.Printer, route draft.Route) {
	grid, before := output.NewGrid("ROUTE", "MATCHES", "DESTINATION", "SUBSET", "WEIGHT"), ""
	for _, d := range route.Destinations {
		name, matches, weight := d.Route, "all", ""
		if d.Matches > 0 {
			matches = fmt.Sprint(d.Matches)
		}
		if d.Weight != nil {
			weight = fmt.Sprint(*d.Weight)
		}
		if name == before {
			name, matches = "", ""
		}
		before = d.Route
		grid.Row(name, matches, d.Host, d.Subset, weight)
	}
	grid.Print(p, "no routes")
}

// virtualService reads one of the namespace that is named.
func (g *Globals) virtualService(ctx context.Context, cp client, name string) (*admin.Object, error) {
	if g.AllNamespaces {
		return nil, exit.Usagef("-A cannot be used with a name; specify the namespace of %s with -n", name)
	}
	k := kindNamed(config.KindVirtualService)
	response, err := cp.config.Get(ctx, &admin.GetRequest{Kind: k.name, Namespace: g.namespace(), Name: name})
	if err != nil {
		return nil, explainMissing(err, k, g.namespace(), name)
	}
	if len(response.GetObjects()) != 1 {
		return nil, fmt.Errorf("the control plane returned %d objects for %s", len(response.GetObjects()), name)
	}
	return response.GetObjects()[0], nil
}
