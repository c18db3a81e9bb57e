package route

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// forecastDoc is what whatif prints with -o json. Rates are requests and connections per second.
type forecastDoc struct {
	Edges    []forecastEdgeDoc    `json:"edges"`
	Clusters []forecastClusterDoc `json:"clusters"`
	Heavier  []string             `json:"heavier"`  // clusters that would answer more than --factor times what they do now
	Unserved []string             `json:"unserved"` // hosts that nobody would answer
	Refused  []forecastRefusedDoc `json:"refused"`
	Carried  command.Carried      `json:"carried,omitempty"` // members that would lose a hub
	Access   *accessDoc           `json:"access,omitempty"`  // for files with policies
}

type forecastEdgeDoc struct {
	Source      string  `json:"source"`      // NAMESPACE/WORKLOAD
	Destination string  `json:"destination"` // HOST
	Cluster     *string `json:"cluster"`     // null: nobody answers
	Before      float64 `json:"before"`
	After       float64 `json:"after"`
	// Open connections and streams, now and once their clients have reconnected.
	OpenBefore float64 `json:"openBefore"`
	OpenAfter  float64 `json:"openAfter"`
}

type forecastClusterDoc struct {
	Name   string   `json:"name"`
	Before float64  `json:"before"`
	After  float64  `json:"after"`
	Factor *float64 `json:"factor"` // what it would answer, of what it answers now of all callers; null: unknown, or it would be called no more
}

type forecastRefusedDoc struct {
	From   string `json:"from"`
	To     string `json:"to"`
	Reason string `json:"reason"`
}

func newWhatIf(g *command.Globals) *cobra.Command {
	var changes []string
	var window time.Duration
	var factor float64
	c := &cobra.Command{
		Use:   "whatif --if CHANGE",
		Short: "Predict which traffic a change or failure would shift or deny",
		Long: `Predicts from measured request rates which clusters would get more load after a change, which
hosts would have no endpoints, and which requests would be denied.

FACTOR is a cluster's total load after the change, divided by its load before. The prediction moves
only this cluster's requests; run it in other clusters for theirs. Open connections and streams are
shown where they would go once their clients reconnect.

For a file with an AuthorizationPolicy, a PeerAuthentication or REGISTRY_ONLY, it lists the recent
clients that would be denied. It checks this cluster, and each exporter that shows its clients, as
if the file were applied there too. A dry-run policy is judged as if it were enforced.

--if is repeatable and accepts:
  cluster:NAME=gone       gateway:CLUSTER=gone     zone:CLUSTER/ZONE=gone   workload:NS/NAME=gone
  link:A-B=cut            evict:NAME               file:PATH                weight:NS/NAME:SUBSET=W
  cluster:NAME=drained`,
		Example: "  isthmus --context east whatif --if cluster:north=gone\n  isthmus --context west whatif --if file:policy.yaml -n shop",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if !g.At.IsZero() {
				return hint.Wrap(exit.Usagef("whatif does not support --at"), "omit --at, or explain a past request with 'isthmus explain route --at TIME'")
			}
			if err := command.CheckWindow(window); err != nil && c.Flags().Changed("window") {
				return err
			}
			read, err := readChanges(g, changes)
			if err != nil {
				return err
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Mesh.Forecast(ctx, &adminpb.ForecastRequest{Changes: read, Namespace: g.NamespaceOrDefault(), WindowMs: window.Milliseconds()})
				if err != nil {
					return err
				}
				if r.GetRest() > 0 {
					g.Printer.Progressf("showing the busiest routes; %d more not shown", r.GetRest())
				}
				// until: 10
				if r.GetAccess() == nil && slices.ContainsFunc(changes, func(c string) bool { return strings.HasPrefix(c, "file:") }) {
					g.Printer.Progressf("warning: this control plane does not check which clients a policy would deny; upgrade it")
				}
				doc, lost := docOfForecast(r, factor), lostGateways(changes)
				if len(lost) > 0 {
					if doc.Carried, err = command.CarriedBy(ctx, cp.Federation, lost...); err != nil {
						return err
					}
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: doc.Unserved, Text: func(p *terminal.Printer) {
					switch {
					case doc.Access == nil:
						printForecast(p, doc, factor)
					case r.GetAccess().GetOnlyPolicies():
						printAccess(p, doc.Access)
					default:
						printForecast(p, doc, factor)
						p.Printf("\n")
						printAccess(p, doc.Access)
					}
					for _, line := range doc.Carried.Lines(lost...) {
						p.Printf("%s\n", line)
					}
				}})
			})
		},
	}
	c.Flags().StringArrayVar(&changes, "if", nil, "change to simulate; repeatable")
	c.Flags().DurationVar(&window, "window", 0, "time window of the measured traffic, ending now (default 1m, and 1h for denied clients)")
	c.Flags().Float64Var(&factor, "factor", 2, "list clusters whose load would grow by more than this factor")
	command.Must(c.MarkFlagRequired("if"))
	g.Dated(c)
	command.Must(c.Flags().MarkHidden("at")) // it is there to say why not
	return c
}

var losesGateway = regexp.MustCompile(`^(?:(?:cluster|gateway):(.+)=gone|evict:(.+))$`)

// lostGateways returns the clusters whose east-west gateways the changes remove.
func lostGateways(changes []string) (clusters []string) {
	for _, change := range changes {
		if m := losesGateway.FindStringSubmatch(change); m != nil {
			clusters = append(clusters, m[1]+m[2])
		}
	}
	return clusters
}

func docOfForecast(r *adminpb.ForecastResponse, factor float64) forecastDoc {
	doc := forecastDoc{[]forecastEdgeDoc{}, []forecastClusterDoc{}, []string{}, terminal.OrEmpty(r.GetUnserved()), []forecastRefusedDoc{}, nil,
		docOfAccess(r.GetAccess())}
	for _, e := range r.GetEdges() {
		doc.Edges = append(doc.Edges, forecastEdgeDoc{e.GetNamespace() + "/" + e.GetWorkload(), e.GetHost(), terminal.Optional(e.GetCluster()), e.GetBefore(), e.GetAfter(),
			e.GetOpenBefore(), e.GetOpenAfter()})
	}
	for _, c := range r.GetClusters() {
		doc.Clusters = append(doc.Clusters, forecastClusterDoc{c.GetName(), c.GetBefore(), c.GetAfter(), c.Factor})
		if c.GetFactor() > factor || c.Factor == nil && c.GetBefore() == 0 && c.GetAfter() > 0 { // it has no load now
			doc.Heavier = append(doc.Heavier, c.GetName())
		}
	}
	for _, c := range r.GetRefused() {
		doc.Refused = append(doc.Refused, forecastRefusedDoc{c.GetNamespace() + "/" + c.GetWorkload(), c.GetHost(), c.GetReason()})
	}
	return doc
}

func printForecast(p *terminal.Printer, doc forecastDoc, factor float64) {
	grid := terminal.NewGrid("CLUSTER", "BEFORE", "AFTER", "FACTOR")
	for _, c := range doc.Clusters {
		grid.Row(c.Name, perSecond(c.Before), perSecond(c.After), terminal.OrNone(c.Factor, "%.1f"))
	}
	grid.Print(p, "")
	moved := terminal.NewGrid("CALLER", "HOST", "CLUSTER", "BEFORE", "AFTER")
	for _, e := range doc.Edges {
		if e.Before == e.After && e.OpenBefore == e.OpenAfter {
			continue
		}
		to := terminal.Cell{Text: "none", Color: terminal.Red}
		if e.Cluster != nil {
			to = terminal.Cell{Text: *e.Cluster}
		}
		moved.Cells(terminal.Cell{Text: e.Source}, terminal.Cell{Text: e.Destination}, to, terminal.Cell{Text: loadText(e.Before, e.OpenBefore)}, terminal.Cell{Text: loadText(e.After, e.OpenAfter)})
	}
	p.Printf("\n")
	moved.Print(p, "no traffic would move")
	if len(doc.Heavier) > 0 {
		p.Printf("\n%s %s\n", p.Paint(terminal.Red, fmt.Sprintf("load grows more than %g times:", factor)), terminal.Clean(strings.Join(doc.Heavier, ", ")))
	}
	if len(doc.Unserved) > 0 {
		p.Printf("\n%s %s\n", p.Paint(terminal.Red, "no endpoints left:"), terminal.Clean(strings.Join(doc.Unserved, ", ")))
	}
	for _, r := range doc.Refused {
		p.Printf("%s %s to %s: %s\n", p.Paint(terminal.Red, "denied:"), terminal.Clean(r.From), terminal.Clean(r.To), terminal.Clean(r.Reason))
	}
}

func loadText(rate, open float64) string {
	if open == 0 {
		return perSecond(rate)
	}
	return fmt.Sprintf("%s, %.0f open", perSecond(rate), max(open, 1))
}

func perSecond(rate float64) string { return fmt.Sprintf("%.1f/s", rate) }
