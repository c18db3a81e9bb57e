package proxy

import (
	"context"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
)

// levelsDoc is what log prints in JSON.
type levelsDoc struct {
	Loggers []loggerDoc `json:"loggers"`
}

func newLog(g *command.Globals) *cobra.Command {
	var level string
	c := &cobra.Command{
		Use:   "log",
		Short: "Show or set the control plane's log levels",
		Long: `Shows or sets the log level of each control plane subsystem. The levels are debug, info,
warning, error and off. A changed level lasts until the control plane restarts.

For a proxy, use 'isthmus proxy log'.`,
		Example: "  isthmus --context east log --level warning,xds=debug",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			levels, err := parseLevels(level)
			if err != nil {
				return err
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				answer, err := cp.Program.LogLevels(ctx, &adminpb.LogLevelsRequest{Levels: levels})
				if err != nil {
					return err
				}
				doc := levelsDoc{[]loggerDoc{}}
				for _, name := range slices.Sorted(maps.Keys(answer.GetLevels())) {
					doc.Loggers = append(doc.Loggers, loggerDoc{name, answer.GetLevels()[name]})
				}
				if len(levels) > 0 {
					g.Printer.Progressf("levels set; they last until the control plane restarts")
				}
				return printLoggers(&g.Printer, doc, doc.Loggers, "SUBSYSTEM", "no subsystems")
			})
		},
	}
	c.Flags().StringVar(&level, "level", "", "levels to set: LEVEL, or SUBSYSTEM=LEVEL,…")
	return c
}
