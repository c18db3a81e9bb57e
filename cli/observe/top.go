package observe

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

// orders are what top sorts by.
var orders = map[string]func(statDoc) float64{
	"rate":   func(d statDoc) float64 { return terminal.Value(d.RPS) },
	"errors": func(d statDoc) float64 { return float64(terminal.Value(d.Errors)) },
	"p99":    func(d statDoc) float64 { return terminal.Value(d.P99Ms) },
}

func newTop(g *command.Globals) *cobra.Command {
	var flags statFlags
	var by string
	c := &cobra.Command{
		Use:   "top [service|workload|cluster|route|gateway] [NAME]",
		Short: "Watch the services with the most traffic or errors",
		Long: `Shows the table of 'isthmus stat', sorted, and refreshes it every 2 seconds until interrupted. On a
terminal, the table updates in place. With --at, it is printed once.`,
		Example: "  isthmus --context east top --sort errors",
		Args:    cobra.RangeArgs(0, 2),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				args = statKinds[:1]
			}
			if err := flags.parse(g, args); err != nil {
				return err
			}
			of, known := orders[by]
			if !known {
				return exit.Usagef("--sort %q is not one of rate, errors, p99", by)
			}
			place := terminal.NewScreen(g.Printer.Out, g.Env)
			defer place.Keep()
			return again(c.Context(), g, g.At.IsZero(), func(ctx context.Context, cp command.Client) error {
				docs, err := flags.read(ctx, cp, &g.Printer)
				if err != nil {
					return err
				}
				slices.SortStableFunc(docs, func(a, b statDoc) int { return cmp.Compare(of(b), of(a)) })
				if !place.Live || !g.At.IsZero() || g.Printer.Format != terminal.Table && g.Printer.Format != terminal.Wide {
					return printStats(&g.Printer, docs)
				}
				var table bytes.Buffer
				p := terminal.Printer{Out: &table, Err: &table, Color: place.Color}
				statGrid(docs, g.Printer.Format == terminal.Wide).Print(&p, "no traffic yet")
				place.Show(strings.Split(strings.TrimSuffix(table.String(), "\n"), "\n"))
				return nil
			})
		},
	}
	flags.add(g, c, 10*time.Second)
	c.Flags().StringVar(&by, "sort", "rate", "sort by rate, errors or p99")
	command.Must(c.RegisterFlagCompletionFunc("sort", cobra.FixedCompletions([]string{"rate", "errors", "p99"}, cobra.ShellCompDirectiveNoFileComp)))
	return g.Dated(c)
}
