package observe

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

// happenedDoc is one occurrence of an event.
type happenedDoc struct {
	ID        uint64    `json:"id"`
	Type      string    `json:"type"` // Normal, Warning
	Reason    string    `json:"reason"`
	Object    string    `json:"object"`  // "Kind ns/name", or "Kind name"
	Cluster   *string   `json:"cluster"` // where it happened; null while that is in no federation
	Message   string    `json:"message"`
	Count     uint64    `json:"count"`
	FirstTime time.Time `json:"firstTime"`
	LastTime  time.Time `json:"lastTime"`
}

func newEvents(g *command.Globals) *cobra.Command {
	request := &adminpb.EventsRequest{}
	var since time.Duration
	c := &cobra.Command{
		Use:   "events [NAME]",
		Short: "List recent events in the mesh",
		Long: `Lists the mesh's events, oldest first. NAME selects the events of one object.

Each occurrence has its own line, and COUNT numbers the repetitions of an event. The control
plane keeps up to 2,000 events in memory and loses them on restart.`,
		Example: `  isthmus --context east events --since 10m --type Warning
  isthmus --context east events reviews -n shop -w`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if since < 0 {
				return exit.Usagef("--since %v must not be negative", since)
			}
			if f := g.Printer.Format; request.Watch && f == terminal.YAML {
				return exit.Usagef("-w prints one line per event; use -o json, name or table")
			}
			request.SinceMs, request.Namespace = since.Milliseconds(), g.Namespace
			if len(args) > 0 {
				request.Name = args[0]
			}
			if request.Watch {
				return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
					return readEvents(ctx, cp, request, func(d happenedDoc) error { return printEvent(&g.Printer, d) })
				})
			}
			docs := []happenedDoc{}
			err := command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				return readEvents(ctx, cp, request, func(d happenedDoc) error { docs = append(docs, d); return nil })
			})
			if err != nil {
				return err
			}
			return printEvents(&g.Printer, docs)
		},
	}
	c.Flags().BoolVarP(&request.Watch, "watch", "w", false, "stream new events until interrupted")
	c.Flags().DurationVar(&since, "since", 0, "show only events newer than this duration")
	c.Flags().StringVar(&request.Type, "type", "", "show only events of this type: Normal or Warning")
	command.Must(c.RegisterFlagCompletionFunc("type", cobra.FixedCompletions([]string{"Normal", "Warning"}, cobra.ShellCompDirectiveNoFileComp)))
	return g.Dated(c)
}

// readEvents calls take for each event until there is no more.
func readEvents(ctx context.Context, cp command.Client, request *adminpb.EventsRequest, take func(happenedDoc) error) error {
	stream, err := cp.Mesh.Events(ctx, request)
	if err != nil {
		return rpcerror.Error(err)
	}
	return command.EachCluster(stream, func(e *adminpb.Event) error {
		return take(happenedDoc{
			ID: e.GetId(), Type: e.GetType(), Reason: e.GetReason(), Object: e.GetObject(), Cluster: terminal.Optional(e.GetCluster()), Message: e.GetMessage(),
			Count: e.GetCount(), FirstTime: time.UnixMilli(e.GetFirstUnixMs()).UTC(), LastTime: time.UnixMilli(e.GetLastUnixMs()).UTC(),
		})
	})
}

// eventColor is that of a type.
func eventColor(kind string) terminal.Color {
	if kind == "Warning" {
		return terminal.Yellow
	}
	return terminal.Plain
}

func printEvents(p *terminal.Printer, docs []happenedDoc) error {
	names := terminal.Map(docs, happenedDoc.name)
	return p.Print(terminal.View{Doc: terminal.NewList("EventList", docs), Names: names, Text: func(p *terminal.Printer) {
		grid := terminal.NewGrid("LAST", "TYPE", "REASON", "OBJECT", "CLUSTER", "COUNT", "MESSAGE")
		for _, d := range docs {
			grid.Cells(terminal.Cell{Text: d.LastTime.Format(time.RFC3339)}, terminal.Cell{Text: d.Type, Color: eventColor(d.Type)}, terminal.Cell{Text: d.Reason},
				terminal.Cell{Text: d.Object}, terminal.Cell{Text: terminal.OrNone(d.Cluster, "%s")}, terminal.Cell{Text: fmt.Sprint(d.Count)}, terminal.Cell{Text: d.Message})
		}
		grid.Print(p, "no events")
	}})
}

func (d happenedDoc) name() string { return fmt.Sprint("event/", d.ID) }

// printEvent prints one of many on a line of its own: nobody knows how wide the next one is.
func printEvent(p *terminal.Printer, d happenedDoc) error {
	return p.Print(terminal.View{Doc: d, Names: []string{d.name()}, Text: func(p *terminal.Printer) {
		count := ""
		if d.Count > 1 {
			count = fmt.Sprintf(" (%d times)", d.Count)
		}
		object := d.Object
		if d.Cluster != nil {
			object += " (" + *d.Cluster + ")"
		}
		p.Printf("%s %s %s %s: %s%s\n", d.LastTime.Format(time.RFC3339), p.Paint(eventColor(d.Type), fmt.Sprintf("%-7s", terminal.Clean(d.Type))),
			terminal.Clean(d.Reason), terminal.Clean(object), terminal.Clean(d.Message), count)
	}})
}
