package observe

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminjson"
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/clientname"
)

// edgeDoc is the calls from one workload for one service. Unknown is null.
type edgeDoc struct {
	Source      sourceDoc      `json:"source"`
	Destination destinationDoc `json:"destination"`
	Protocol    string         `json:"protocol"`
	MTLS        *bool          `json:"mtls"`
	Requests    uint64         `json:"requests"`
	Errors      uint64         `json:"errors"`
	Attempts    uint64         `json:"attempts"`
	Received    *uint64        `json:"received"`    // what the server's sidecars have counted of the attempts
	LostBetween *uint64        `json:"lostBetween"` // attempts that no server has seen
	P99Ms       *float64       `json:"p99Ms"`
	AgeSeconds  float64        `json:"ageSeconds"`
	deniedDoc
	sessionsDoc
}

type sourceDoc struct {
	Cluster   *string `json:"cluster"` // null: a caller without an identity
	Namespace *string `json:"namespace"`
	Workload  *string `json:"workload"`
	Principal *string `json:"principal"`
}

type destinationDoc struct {
	Cluster   *string `json:"cluster"` // null: no server was found, or one outside of the mesh
	Namespace *string `json:"namespace"`
	Service   *string `json:"service"`
	Workload  *string `json:"workload"`
}

func newEdges(g *command.Globals) *cobra.Command {
	var watch bool
	var window time.Duration
	request := &adminpb.EdgesRequest{}
	c := &cobra.Command{
		Use:   "edges [NAME]",
		Short: "Show traffic between clients and services",
		Long: `Shows traffic in the last minute for each client and service. NAME limits the output to one client
or service, and -n limits it to one namespace. The client's proxy and the server's proxy both count
each request:

  REQUESTS   requests sent by the client; a retried request counts once
  ATTEMPTS   attempts sent by the client, including retries
  RECEIVED   attempts counted by the servers
  LOST       attempts that no server counted, excluding the last few seconds
  DENIED     calls that the mesh denied; shown with their causes, if there are any
  OPEN       connections and streams that are open now; a new one appears within 30 seconds
  BYTES/S    bytes of TCP connections, in both directions

A further table lists what dry-run policies would have denied.

RECEIVED can exceed ATTEMPTS if a client's sidecar was killed before it reported its last two
seconds of traffic. "-" means unknown: other clusters report totals per service, not per workload.
--by-cluster shows losses between clusters.`,
		Example: `  isthmus --context east edges reviews -n shop
  isthmus --context east edges reviews -n shop --by-service --hops 2`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := command.CheckWindow(window); err != nil {
				return err
			}
			subject, err := parseSubject(strings.Join(args, ""), g.Namespace)
			if err != nil {
				return err
			}
			request.WindowMs, request.In = window.Milliseconds(), cmp.Or(request.In, string(subject.Cluster))
			if request.GetHops() > 0 && len(args) == 0 {
				return exit.Usagef("--hops requires the NAME of a workload or service")
			}
			return again(c.Context(), g, watch, func(ctx context.Context, cp command.Client) error {
				edges, err := rowsOf(ctx, cp, subject, true, func(name clientname.Name) ([]*adminpb.Edge, error) {
					request.Namespace, request.Name = name.Namespace, name.Name
					r, err := adminrpc.Whole(cp.Mesh.Edges(ctx, request))
					warnPartial(&g.Printer, r.GetWarning())
					if r.GetRest() > 0 {
						g.Printer.Progressf("%d more not shown", r.GetRest())
					}
					return r.GetEdges(), err
				})
				if len(edges) == 0 && !watch && err == nil {
					err = checkName(ctx, cp, &g.Printer, subject, "service", "workload")
				}
				if err != nil {
					return err
				}
				return printEdges(&g.Printer, edges)
			})
		},
	}
	c.Flags().DurationVar(&window, "window", time.Minute, "time window, ending now")
	c.Flags().BoolVar(&request.ByCluster, "by-cluster", false, "aggregate the workloads of each cluster")
	c.Flags().BoolVar(&request.ByService, "by-service", false, "aggregate the versions of each workload and the workloads of each service")
	c.Flags().BoolVar(&request.ByPair, "by-pair", false, "aggregate all traffic between each pair of clusters")
	c.MarkFlagsMutuallyExclusive("by-cluster", "by-service", "by-pair")
	c.Flags().StringVar(&request.In, "in", "", "show only traffic from and to this cluster")
	c.Flags().Uint32Var(&request.Hops, "hops", 0, "with NAME, also show client-service pairs up to this many hops away from NAME")
	c.Flags().Uint32Var(&request.Busiest, "busiest", 0, "show only this many of the busiest client-service pairs, plus those with errors")
	c.Flags().BoolVarP(&watch, "watch", "w", false, "refresh every 2 seconds until interrupted")
	return g.Dated(c)
}

// warnPartial prints why counts may be too low, if the control plane gave a reason.
func warnPartial(p *terminal.Printer, warning string) {
	if warning != "" {
		p.Progressf("warning: %s", warning)
	}
}

func docOfEdge(e *adminpb.Edge) edgeDoc {
	from, to := e.GetSource(), e.GetDestination()
	doc := edgeDoc{
		Source:      docOfSource(from),
		Destination: destinationDoc{terminal.Optional(to.GetCluster()), terminal.Optional(e.GetServiceNamespace()), terminal.Optional(e.GetService()), terminal.Optional(to.GetWorkload())},
		Protocol:    e.GetProtocol(), MTLS: e.Mtls, LostBetween: e.Lost, AgeSeconds: e.GetAgeSeconds(), deniedDoc: docOfDenials(e.GetDenials()),
	}
	calls := adminjson.CallsOfEdge(e)
	doc.Requests, doc.Errors, doc.Attempts = calls.Number, calls.Errors, cmp.Or(e.GetCallers(), e.GetServers()).GetAttempts()
	doc.P99Ms, doc.sessionsDoc = calls.Waited.Or(calls.Took).Quantile(0.99), docOfSessions(&calls)
	if e.GetServers() != nil {
		doc.Received = &e.GetServers().Number
	}
	return doc
}

func printEdges(p *terminal.Printer, edges []*adminpb.Edge) error {
	docs := []edgeDoc{}
	var names []string
	for _, e := range edges {
		doc := docOfEdge(e)
		docs = append(docs, doc)
		names = append(names, path(doc.Source.Cluster, doc.Source.Namespace, doc.Source.Workload)+" "+path(doc.Destination.Cluster, doc.Destination.Namespace, doc.Destination.Service))
	}
	return p.Print(terminal.View{Doc: terminal.NewList("EdgeList", docs), Names: names, Text: func(p *terminal.Printer) { printEdgeGrid(p, docs) }})
}

func printEdgeGrid(p *terminal.Printer, docs []edgeDoc) {
	header := []string{"CALLER", "SERVICE", "SERVER", "REQUESTS", "ERRORS", "ATTEMPTS", "RECEIVED", "LOST", "P99", "MTLS"}
	if p.Format == terminal.Wide {
		header = append(header, "PROTOCOL", "IDENTITY", "LAST SEEN")
	}
	var sessions sessionColumns
	for _, d := range docs {
		sessions.note(d.sessionsDoc, d.P99Ms)
	}
	header = sessions.header(header, 8, 9)
	denied := anyDenied(docs)
	if denied {
		header = slices.Insert(header, 5, "DENIED")
	}
	grid := terminal.NewGrid(header...).Optional("RECEIVED", "ATTEMPTS")
	for _, d := range docs {
		failed, lost, received := terminal.Plain, terminal.Plain, terminal.Plain
		if d.Errors > 0 {
			failed = terminal.Red
		}
		if terminal.Value(d.LostBetween) > 0 {
			lost = terminal.Red
		}
		if terminal.Value(d.Received) > d.Attempts {
			received = terminal.Yellow
		}
		row := []terminal.Cell{
			{Text: path(d.Source.Cluster, d.Source.Namespace, d.Source.Workload)}, {Text: path(d.Destination.Namespace, d.Destination.Service)}, {Text: path(d.Destination.Cluster, d.Destination.Workload)},
			{Text: terminal.OrNone(&d.Requests, "%d")}, {Text: terminal.OrNone(&d.Errors, "%d"), Color: failed}, {Text: terminal.OrNone(&d.Attempts, "%d")},
			{Text: terminal.OrNone(d.Received, "%d"), Color: received}, {Text: terminal.OrNone(d.LostBetween, "%d"), Color: lost}, {Text: milliseconds(d.P99Ms)}, {Text: terminal.OrNone(d.MTLS, "%t")},
		}
		if p.Format == terminal.Wide {
			row = append(row, terminal.Cell{Text: d.Protocol}, terminal.Cell{Text: terminal.Value(d.Source.Principal)}, terminal.Cell{Text: terminal.Ago(d.AgeSeconds) + " ago"})
		}
		row = sessions.cells(row, 8, 9, d.sessionsDoc)
		if denied {
			row = slices.Insert(row, 5, d.cell())
		}
		grid.Cells(row...)
	}
	grid.Print(p, "no traffic")
	printDenials(p, docs, func(d edgeDoc) (string, deniedDoc) {
		to := d.Destination
		return path(to.Cluster, to.Namespace, to.Service, to.Workload), d.deniedDoc
	})
}

// path joins what is known of a name.
func path(parts ...*string) string {
	var known []string
	for _, p := range parts {
		if p != nil {
			known = append(known, *p)
		}
	}
	return strings.Join(known, "/")
}
