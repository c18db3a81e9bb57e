package resource

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

func newGet(g *command.Globals) *cobra.Command {
	var watch bool
	c := &cobra.Command{
		Use:   "get (KIND [NAME] | KIND/NAME | all)",
		Short: "Show configuration resources and their status",
		Long: `Shows resources as they were applied, with their status. --at TIME shows the routing and policy
resources that were in effect at TIME. It cannot show services, exports or workloads, because their
history is not stored.`,
		Example: `  isthmus --context west get virtualservice -A
  isthmus --context west get vs reviews -n shop -o yaml`,
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: completeKinds,
		RunE: func(c *cobra.Command, args []string) error {
			args = splitKindName(args)
			if args[0] == allKinds {
				if len(args) > 1 || watch || !g.At.IsZero() {
					return exit.Usagef("get all cannot be used with a name, --watch or --at; specify a kind")
				}
				return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error { return getAll(ctx, g, cp) })
			}
			name := ""
			if len(args) == 2 {
				name = args[1]
			}
			if name != "" && g.AllNamespaces {
				return exit.Usagef("-A cannot be used with a name; specify the namespace of %s %s with -n", args[0], name)
			}
			if watch {
				return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
					return watchObjects(ctx, g, cp, kindNamed(args[0]), name)
				})
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				return get(ctx, g, cp, kindNamed(args[0]), name)
			})
		},
	}
	c.Flags().BoolVarP(&watch, "watch", "w", false, "list the resources, then stream changes until interrupted")
	return g.Dated(c)
}

func get(ctx context.Context, g *command.Globals, cp command.Client, k kind, name string) error {
	request := &adminpb.GetRequest{Kind: k.name, Name: name, Namespace: g.NamespaceOrDefault(), AllNamespaces: g.AllNamespaces}
	// The other clusters are only asked where the answer is shown.
	request.Acceptance = k.travels() && slices.Contains([]terminal.Format{terminal.Wide, terminal.JSON, terminal.YAML}, g.Printer.Format)
	response, err := cp.Config.Get(ctx, request)
	if err != nil {
		return command.ExplainMissing(err, k.name, g.NamespaceOrDefault(), name)
	}
	if n := response.GetRefused(); n > 0 {
		g.Printer.Progressf("%s with errors omitted; list them with 'isthmus analyze --at TIME'", terminal.Count(int(n), "object"))
	}
	stored := response.GetObjects()
	if name != "" && len(stored) == 0 {
		return command.ExplainMissing(status.Error(codes.NotFound, fmt.Sprintf("%s %s/%s does not exist", k.name, g.NamespaceOrDefault(), name)), k.name, g.NamespaceOrDefault(), name)
	}
	items := make([]map[string]any, 0, len(stored))
	var names []string
	for _, o := range stored {
		object, err := decodeObject(o)
		if err != nil {
			return err
		}
		items = append(items, object)
		names = append(names, command.ResourceName(o.GetApiVersion(), o.GetKind(), o.GetName()))
	}
	var doc any = terminal.List[map[string]any]{APIVersion: k.apiVersion, Kind: k.name + "List", Items: items}
	if len(stored) > 0 {
		doc = terminal.List[map[string]any]{APIVersion: stored[0].GetApiVersion(), Kind: stored[0].GetKind() + "List", Items: items}
	}
	if name != "" {
		doc = items[0]
	}
	return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
		printObjects(g, p, k, stored, items)
	}})
}

func printObjects(g *command.Globals, p *terminal.Printer, k kind, stored []*adminpb.Object, items []map[string]any) {
	wide := p.Format == terminal.Wide
	header := append([]string{"NAME"}, k.columns...)
	if g.AllNamespaces {
		header = append([]string{"NAMESPACE"}, header...)
	}
	if wide {
		if k.travels() {
			header = append(header, "ACCEPTED BY")
		}
		header = append(header, "API VERSION", "LABELS", "REVISION")
	}
	grid := terminal.NewGrid(header...)
	for i, o := range stored {
		row := []string{o.GetName()}
		if g.AllNamespaces {
			row = []string{o.GetNamespace(), o.GetName()}
		}
		if k.cells != nil {
			row = append(row, k.cells(items[i])...)
		}
		if wide {
			if k.travels() {
				row = append(row, acceptedBy(items[i]))
			}
			row = append(row, o.GetApiVersion(), command.JSONPairs(items[i], "metadata", "labels"), command.JSONText(items[i], "metadata", "resourceVersion"))
		}
		grid.Row(row...)
	}
	where := "in namespace " + g.NamespaceOrDefault()
	if g.AllNamespaces {
		where = "in any namespace"
	}
	grid.Print(p, fmt.Sprintf("no %s %s", k.name, where))
}

// eventDoc is one line of get -w -o json.
type eventDoc struct {
	Type     string         `json:"type"` // put, delete
	Revision int64          `json:"revision"`
	Object   map[string]any `json:"object"`
}

func watchObjects(ctx context.Context, g *command.Globals, cp command.Client, k kind, name string) error {
	if f := g.Printer.Format; f == terminal.YAML {
		return exit.Usagef("-w prints one line per event; use -o json, name or table")
	}
	stream, err := cp.Config.Watch(ctx, &adminpb.WatchRequest{Kind: k.name, Namespace: g.NamespaceOrDefault(), AllNamespaces: g.AllNamespaces})
	if err != nil {
		return rpcerror.Error(err)
	}
	types := map[adminpb.WatchEvent_Type]string{adminpb.WatchEvent_PUT: "put", adminpb.WatchEvent_DELETE: "delete"}
	return command.EachCluster(stream, func(event *adminpb.WatchEvent) error {
		o := event.GetObject()
		what, shown := types[event.GetType()]
		if !shown || name != "" && o.GetName() != name {
			return nil
		}
		object, err := decodeObject(o)
		if err != nil {
			return err
		}
		full := command.ResourceName(o.GetApiVersion(), o.GetKind(), o.GetName())
		if g.Printer.Format == terminal.JSON {
			return g.Printer.JSONLine(eventDoc{what, event.GetRevision(), object})
		}
		g.Printer.Printf("%s %s -n %s\n", what, terminal.Clean(full), terminal.Clean(o.GetNamespace()))
		return nil
	})
}

// decodeObject is a stored object as it was applied, with its status and, where it is known, the version that tells apply whether
// it was changed meanwhile. Of a deleted one only the name may be left.
func decodeObject(o *adminpb.Object) (map[string]any, error) {
	object := map[string]any{}
	if len(o.GetJson()) == 0 {
		metadata := map[string]any{"namespace": o.GetNamespace(), "name": o.GetName()}
		return map[string]any{"apiVersion": o.GetApiVersion(), "kind": o.GetKind(), "metadata": metadata}, nil
	}
	if err := command.DecodeJSON(o.GetJson(), &object); err != nil {
		return nil, fmt.Errorf("decode %s %s/%s: %w", o.GetKind(), o.GetNamespace(), o.GetName(), err)
	}
	if len(o.GetStatus()) > 0 {
		var status any
		if err := command.DecodeJSON(o.GetStatus(), &status); err != nil {
			return nil, fmt.Errorf("decode the status of %s %s/%s: %w", o.GetKind(), o.GetNamespace(), o.GetName(), err)
		}
		object["status"] = status
	}
	if metadata, ok := object["metadata"].(map[string]any); ok && o.GetVersion() > 0 {
		metadata["resourceVersion"] = strconv.FormatInt(o.GetVersion(), 10)
	}
	return object, nil
}
