package route

import (
	"cmp"
	"context"
	"fmt"
	"sort"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/cluster"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

func newService(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "service", Aliases: []string{"svc"}, Short: "List, export and drain services", Example: "  isthmus --context east service list"}
	c.AddCommand(newServiceList(g), newServiceExport(g), newServiceUnexport(g))
	c.AddCommand(cluster.ServiceDrainCommands(g)...)
	return c
}

// serviceDoc is one service of service list in JSON.
type serviceDoc struct {
	Name      string              `json:"name"`
	Namespace string              `json:"namespace"`
	Host      string              `json:"host"`
	VIP       string              `json:"vip"`
	Ports     []servicePortDoc    `json:"ports"`
	Exported  bool                `json:"exported"`
	Clusters  []serviceClusterDoc `json:"clusters"`
	Owner     *string             `json:"owner"` // null if no cluster exports the service
}

type servicePortDoc struct {
	Name     string `json:"name"`
	Port     uint32 `json:"port"`
	Protocol string `json:"protocol"`
}

// serviceClusterDoc is what one cluster has of a service.
type serviceClusterDoc struct {
	Name       string            `json:"name"`
	Healthy    uint32            `json:"healthy"`
	Total      uint32            `json:"total"`
	Slots      uint32            `json:"slots"`
	Localities map[string]uint32 `json:"localities"` // "region/zone" → healthy
	AgeSeconds float64           `json:"ageSeconds"` // since this was heard; 0 for this cluster
	// State is ready, suspect or dead. Unless it is ready, the counts are the last known ones.
	State string `json:"state"`
	// Routing is served, demoted or withdrawn.
	Routing string `json:"routing"`
	Drained bool   `json:"drained"`
	// Outdated is set if no stream to a ready cluster is open. The counts are then from ageSeconds ago.
	Outdated bool `json:"outdated,omitempty"`
	// GatewayUp is set if only the cluster's control plane is unreachable.
	GatewayUp bool `json:"gatewayUp,omitempty"`
}

const stateReady = "ready"

// summary is the cluster's entry in the table. An unreachable cluster's healthy endpoints are unknown.
func (c serviceClusterDoc) summary() string {
	switch {
	case c.Outdated && c.Drained:
		return fmt.Sprintf("%s %d/%d (drained, as of %s ago)", c.Name, c.Healthy, c.Total, terminal.Ago(c.AgeSeconds))
	case c.Outdated:
		return fmt.Sprintf("%s %d/%d (as of %s ago)", c.Name, c.Healthy, c.Total, terminal.Ago(c.AgeSeconds))
	case c.State == stateReady && c.Drained:
		return fmt.Sprintf("%s %d/%d (drained)", c.Name, c.Healthy, c.Total)
	case c.State == stateReady:
		return fmt.Sprintf("%s %d/%d", c.Name, c.Healthy, c.Total)
	case c.Drained && c.Routing == "served":
		c.Routing = "drained"
	}
	return fmt.Sprintf("%s ?/%d (%s, last seen %s ago, %s)", c.Name, c.Total, health.Condition(c.State, c.GatewayUp), terminal.Ago(c.AgeSeconds), c.Routing)
}

func newServiceList(g *command.Globals) *cobra.Command {
	return g.Dated(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List services and their endpoints in each cluster",
		Long: `Lists local and imported services. -n limits the list to one namespace.

An unreachable cluster is marked suspect or dead, with the time since the last contact, and with
whether its endpoints are served, demoted or withdrawn. -o wide adds the owner: the exporting cluster
whose routes apply.`,
		Example: "  isthmus --context east service list -n shop",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Mesh.ListServices(ctx, &adminpb.ListServicesRequest{})
				if err != nil {
					return err
				}
				doc := terminal.NewList("ServiceList", []serviceDoc{})
				var names []string
				for _, s := range response.GetServices() {
					if g.Namespace != "" && s.GetNamespace() != g.Namespace {
						continue
					}
					doc.Items = append(doc.Items, docOfService(s))
					names = append(names, s.GetHost())
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) { printServices(p, doc.Items) }})
			})
		},
	})
}

func docOfService(s *adminpb.Service) serviceDoc {
	doc := serviceDoc{Name: s.GetName(), Namespace: s.GetNamespace(), Host: s.GetHost(), VIP: s.GetVip(), Ports: []servicePortDoc{}, Exported: s.GetExported(), Clusters: []serviceClusterDoc{}, Owner: terminal.Optional(s.GetOwner())}
	for _, p := range s.GetPorts() {
		doc.Ports = append(doc.Ports, servicePortDoc{p.GetName(), p.GetPort(), p.GetProtocol()})
	}
	for _, c := range s.GetClusters() {
		localities := c.GetLocalities()
		if localities == nil {
			localities = map[string]uint32{}
		}
		doc.Clusters = append(doc.Clusters, serviceClusterDoc{
			Name: c.GetName(), Healthy: c.GetHealthy(), Total: c.GetTotal(), Slots: c.GetSlots(), Localities: localities, AgeSeconds: c.GetAgeSeconds(),
			State: cmp.Or(c.GetUnreachable(), stateReady), Routing: cmp.Or(c.GetRouting(), "served"), Drained: c.GetDrained(),
			Outdated: c.GetOutdated(), GatewayUp: c.GetGatewayUp(),
		})
	}
	return doc
}

func printServices(p *terminal.Printer, services []serviceDoc) {
	header := []string{"NAMESPACE", "NAME", "PORTS", "EXPORTED", "CLUSTERS (HEALTHY/TOTAL)"}
	if p.Format == terminal.Wide {
		header = append(header, "VIP", "HOST", "LOCALITIES", "OWNER")
	}
	grid := terminal.NewGrid(header...)
	for _, s := range services {
		var ports, clusters, localities []string
		color := terminal.Plain
		for _, port := range s.Ports {
			ports = append(ports, fmt.Sprintf("%d/%s", port.Port, port.Protocol))
		}
		for _, c := range s.Clusters {
			clusters = append(clusters, c.summary())
			switch {
			case c.State == "dead" || c.Healthy == 0 && c.Total > 0:
				color = terminal.Red
			case (c.State != stateReady || c.Healthy < c.Total || c.Drained) && color == terminal.Plain:
				color = terminal.Yellow
			}
			for locality, healthy := range c.Localities {
				if c.State == stateReady {
					localities = append(localities, fmt.Sprintf("%s %d", locality, healthy))
				} else {
					localities = append(localities, locality+" ?")
				}
			}
		}
		sort.Strings(localities)
		exported := "no"
		if s.Exported {
			exported = "yes"
		}
		row := []terminal.Cell{{Text: s.Namespace}, {Text: s.Name}, {Text: strings.Join(ports, ",")}, {Text: exported}, {Text: strings.Join(clusters, ", "), Color: color}}
		if p.Format == terminal.Wide {
			owner := "-"
			if s.Owner != nil {
				owner = *s.Owner
			}
			row = append(row, terminal.Cell{Text: s.VIP}, terminal.Cell{Text: s.Host}, terminal.Cell{Text: strings.Join(localities, ", ")}, terminal.Cell{Text: owner})
		}
		grid.Cells(row...)
	}
	grid.Print(p, "no services")
}

func newServiceExport(g *command.Globals) *cobra.Command {
	var to []string
	c := &cobra.Command{
		Use:   "export NAME",
		Short: "Export a service to other clusters",
		Long: `Exports a service to all members, or to those in --to. They can then call it as
SERVICE.NAMESPACE.svc.clusterset.local.

A cluster's exports may have 100,000 combinations of port, subset and slot (one per pod, up to
32). Above that, the largest services get one slot per port and subset, with a warning.`,
		Example: "  isthmus --context west service export reviews -n shop --to east,north",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return export(c.Context(), g, &adminpb.ExportServiceRequest{Name: args[0], To: to})
		},
	}
	c.Flags().StringSliceVar(&to, "to", nil, "comma-separated clusters that may call the service (default: all)")
	return c
}

func newServiceUnexport(g *command.Globals) *cobra.Command {
	var from []string
	c := &cobra.Command{
		Use:   "unexport NAME",
		Short: "Stop exporting a service",
		Long: `Withdraws the export from all clusters, or only from the clusters in --to. Requests from those
clusters are then denied. With --to, an export to all clusters becomes a list of the remaining
members, which excludes clusters that join later.`,
		Example: "  isthmus --context west service unexport reviews -n shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return export(c.Context(), g, &adminpb.ExportServiceRequest{Name: args[0], To: from, Unexport: true})
		},
	}
	c.Flags().StringSliceVar(&from, "to", nil, "comma-separated clusters that may no longer call the service (default: all)")
	return c
}

func export(ctx context.Context, g *command.Globals, request *adminpb.ExportServiceRequest) error {
	if g.AllNamespaces {
		return exit.Usagef("-A cannot be used with a name; specify the namespace of %s with -n", request.GetName())
	}
	request.Namespace = g.NamespaceOrDefault()
	return command.WithClient(ctx, g, func(ctx context.Context, cp command.Client) error {
		now, err := cp.Mesh.ExportService(ctx, request)
		if err != nil {
			return command.ExplainMissing(err, config.KindService, request.GetNamespace(), request.GetName())
		}
		findings := command.FindingsOf(now.GetFindings())
		doc := map[string]any{"name": request.GetName(), "namespace": request.GetNamespace(), "exported": now.GetExported(), "to": terminal.OrEmpty(now.GetTo())}
		if !request.GetUnexport() {
			doc["findings"] = findings
		}
		what := "no longer exported"
		switch {
		case now.GetExported() && len(now.GetTo()) > 0:
			what = "exported to " + strings.Join(now.GetTo(), ", ")
		case now.GetExported():
			what = "exported"
		}
		return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"service/" + request.GetName()}, Text: func(p *terminal.Printer) {
			command.PrintFindings(p, p.Progressf, findings)
			p.Printf("service %s/%s is %s\n", request.GetNamespace(), request.GetName(), terminal.Clean(what))
		}})
	})
}
