package route

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

// sharesDoc is what one workload calls of a service, in JSON.
type sharesDoc struct {
	Source   string            `json:"source"` // NAMESPACE/WORKLOAD
	Host     string            `json:"host"`
	Calls    uint64            `json:"calls"`   // of the last minute
	Verdict  string            `json:"verdict"` // forwarded, refused, no-route
	Shares   []explainShareDoc `json:"shares"`
	Findings []command.Finding `json:"findings"` // what chance does not explain
}

func newExplainService(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "service NAME",
		Aliases: []string{"svc"},
		Short:   "Compare a service's expected and actual traffic distribution",
		Long: `Shows the expected and measured share of traffic for each cluster and zone, and the reason for any
endpoint that gets no traffic. The output covers each local workload that called the service in the
last minute. For a workload with several instances, the first instance is shown.

Finding ISM0319 reports a difference of over two percentage points that neither chance nor a
recent change explains.`,
		Example: "  isthmus --context east explain service reviews -n shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Mesh.ListShares(ctx, &adminpb.ListSharesRequest{Namespace: g.NamespaceOrDefault(), Name: args[0]})
				if err != nil {
					return err
				}
				doc := terminal.NewList("SharesList", []sharesDoc{})
				var names []string
				for _, s := range r.GetCalls() {
					answer := docOfAnswer(s.GetAnswer())
					doc.Items = append(doc.Items, sharesDoc{s.GetNamespace() + "/" + s.GetWorkload(), s.GetHost(), s.GetNumber(), answer.Verdict, answer.Shares, command.FindingsOf(s.GetFindings())})
					names = append(names, s.GetNamespace()+"/"+s.GetWorkload())
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) { printSharesOf(p, doc.Items) }})
			})
		},
	}
}

func printSharesOf(p *terminal.Printer, all []sharesDoc) {
	if len(all) == 0 {
		p.Printf("no workload in this cluster called the service in the last minute\n")
	}
	for i, s := range all {
		if i > 0 {
			p.Printf("\n")
		}
		p.Printf("%s -> %s: %d requests\n", terminal.Clean(s.Source), terminal.Clean(s.Host), s.Calls)
		printShares(p, s.Shares)
		for _, f := range s.Findings {
			p.Printf("%s %s: %s\n", p.Paint(terminal.Yellow, terminal.Clean(f.Code)), terminal.Clean(f.Object), terminal.Clean(f.Message))
		}
	}
}
