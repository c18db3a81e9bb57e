package proxy

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// logLevels are Envoy's, from the most to the least.
var logLevels = []string{"trace", "debug", "info", "warning", "error", "critical", "off"}

// loggersDoc is what proxy log prints in JSON.
type loggersDoc struct {
	Instance string      `json:"instance"`
	Loggers  []loggerDoc `json:"loggers"`
}

type loggerDoc struct {
	Name  string `json:"name"`
	Level string `json:"level"`
}

func newProxyLog(g *command.Globals) *cobra.Command {
	var level string
	c := &cobra.Command{
		Use:   "log NAME.NAMESPACE",
		Short: "Show or set a proxy's log levels",
		Long: `Shows or sets the log levels of one proxy. Loggers whose names start with "agent" are the agent's,
and all others Envoy's. The levels are ` + strings.Join(logLevels, ", ") + `.
A changed level lasts until the proxy restarts.`,
		Example: "  isthmus --context east proxy log reviews-v1-1.shop --level warning,http:debug",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			proxy, err := parseTarget(g, args[0])
			if err != nil {
				return err
			}
			levels, err := parseLevels(level)
			if err != nil {
				return err
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				namespace, name, err := proxy.resolve(ctx, cp)
				if err != nil {
					return err
				}
				page, err := cp.Inspect(ctx, &adminpb.InspectProxyRequest{Namespace: namespace, Name: name, Subject: "loggers", Levels: levels})
				if hint.CodeOf(err) == "proxy_refused" && len(levels) > 0 {
					err = hint.Wrapf(err, "list its loggers: isthmus proxy log %s", args[0])
				}
				if err != nil {
					return err
				}
				doc := loggersDoc{namespace + "/" + name, parseLoggers(string(page))}
				if len(levels) > 0 {
					g.Printer.Progressf("levels set; they last until the proxy restarts")
				}
				return printLoggers(&g.Printer, doc, doc.Loggers, "LOGGER", "no loggers")
			})
		},
	}
	c.Flags().StringVar(&level, "level", "", "levels to set: LEVEL, or LOGGER=LEVEL,…")
	return c
}

// printLoggers prints doc, or a table of its loggers whose first column has the given title.
func printLoggers(p *terminal.Printer, doc any, loggers []loggerDoc, title, empty string) error {
	grid := terminal.NewGrid(title, "LEVEL")
	for _, l := range loggers {
		grid.Row(l.Name, l.Level)
	}
	names := terminal.Map(loggers, func(l loggerDoc) string { return "logger/" + l.Name })
	return p.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) { grid.Print(p, empty) }})
}

// parseLevels reads LEVEL and LOGGER=LEVEL or LOGGER:LEVEL, several with commas between them; "" is the name of every logger.
func parseLevels(list string) (map[string]string, error) {
	if list == "" {
		return nil, nil
	}
	levels := map[string]string{}
	for _, one := range strings.Split(list, ",") {
		logger, level, named := strings.Cut(strings.Replace(strings.TrimSpace(one), "=", ":", 1), ":")
		if !named {
			logger, level = "", logger
		}
		_, twice := levels[logger]
		switch {
		case named && logger == "":
			return nil, exit.Usagef("--level %q has an empty logger name", list)
		case !slices.Contains(logLevels, level):
			return nil, exit.Usagef("--level: %q is not one of %s", level, strings.Join(logLevels, ", "))
		case twice:
			return nil, exit.Usagef("--level %q sets one logger twice", list)
		}
		levels[logger] = level
	}
	return levels, nil
}

// parseLoggers reads Envoy's list: a line "  NAME: LEVEL" for each.
func parseLoggers(page string) []loggerDoc {
	loggers := []loggerDoc{}
	for line := range strings.Lines(page) {
		name, level, ok := strings.Cut(strings.TrimSpace(line), ": ")
		if ok && slices.Contains(logLevels, level) {
			loggers = append(loggers, loggerDoc{name, level})
		}
	}
	return loggers
}
