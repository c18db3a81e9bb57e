package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/hint/wire"
	"isthmus.dev/isthmus/internal/output"
)

// listDoc is every list in JSON.
type listDoc[T any] struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Items      []T    `json:"items"`
}

// apiVersion is that of lists of what the CLI itself describes (clusters, services, proxies, tokens).
const apiVersion = "isthmus.dev/v1"

func newGet(g *Globals) *cobra.Command {
	var watch bool
	c := &cobra.Command{
		Use:   "get KIND [NAME]",
		Short: "Show configuration resources and their status",
		Long: `Shows resources as they were applied, with their status. --at TIME shows the routing and policy
resources that were in effect at TIME. It cannot show services, exports or workloads, because their
history is not stored.`,
		Example: `  isthmus --context west get virtualservice -A
  isthmus --context west get vs reviews -n shop -o yaml`,
		Args:              cobra.RangeArgs(1, 2),
		ValidArgsFunction: completeKinds,
		RunE: func(c *cobra.Command, args []string) error {
			name := ""
			if len(args) == 2 {
				name = args[1]
			}
			if name != "" && g.AllNamespaces {
				return exit.Usagef("-A cannot be used with a name; specify the namespace of %s %s with -n", args[0], name)
			}
			if watch {
				return g.connected(c.Context(), func(ctx context.Context, cp client) error {
					return g.watch(ctx, cp, kindNamed(args[0]), name)
				})
			}
			return g.with(c.Context(), func(ctx context.Context, cp client) error {
				return g.get(ctx, cp, kindNamed(args[0]), name)
			})
		},
	}
	c.Flags().BoolVarP(&watch, "watch", "w", false, "list the resources, then stream changes until interrupted")
	return g.dated(c)
}

func (g *Globals) get(ctx context.Context, cp client, k kind, name string) error {
	request := &admin.GetRequest{Kind: k.name, Name: name, Namespace: g.namespace(), AllNamespaces: g.AllNamespaces}
	// The other clusters are only asked where the answer is shown.
	request.Acceptance = k.travels() && slices.Contains([]output.Format{output.Wide, output.JSON, output.YAML}, g.Printer.Format)
	response, err := cp.config.Get(ctx, request)
	if err != nil {
		return explainMissing(err, k, g.namespace(), name)
	}
	if n := response.GetRefused(); n > 0 {
		g.Printer.Progressf("%s with errors omitted; list them with 'isthmus analyze --at TIME'", count(int(n), "object"))
	}
	stored := response.GetObjects()
	if name != "" && len(stored) == 0 {
		return explainMissing(status.Error(codes.NotFound, fmt.Sprintf("%s %s/%s does not exist", k.name, g.namespace(), name)), k, g.namespace(), name)
	}
	items := make([]map[string]any, 0, len(stored))
	var names []string
	for _, o := range stored {
		object, err := decodeObject(o)
		if err != nil {
			return err
		}
		items = append(items, object)
		names = append(names, resourceName(o.GetApiVersion(), o.GetKind(), o.GetName()))
	}
	var doc any = listDoc[map[string]any]{k.apiVersion, k.name + "List", items}
	if len(stored) > 0 {
		doc = listDoc[map[string]any]{stored[0].GetApiVersion(), stored[0].GetKind() + "List", items}
	}
	if name != "" {
		doc = items[0]
	}
	return g.Printer.Print(output.View{Doc: doc, Names: names, Text: func(p *output.Printer) {
		g.printObjects(p, k, stored, items)
	}})
}

func (g *Globals) printObjects(p *output.Printer, k kind, stored []*admin.Object, items []map[string]any) {
	wide := p.Format == output.Wide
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
	grid := output.NewGrid(header...)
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
			row = append(row, o.GetApiVersion(), pairs(items[i], "metadata", "labels"), text(items[i], "metadata", "resourceVersion"))
		}
		grid.Row(row...)
	}
	where := "in namespace " + g.namespace()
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

func (g *Globals) watch(ctx context.Context, cp client, k kind, name string) error {
	if f := g.Printer.Format; f == output.YAML {
		return exit.Usagef("-w prints one line per event; use -o json, name or table")
	}
	stream, err := cp.config.Watch(ctx, &admin.WatchRequest{Kind: k.name, Namespace: g.namespace(), AllNamespaces: g.AllNamespaces})
	if err != nil {
		return wire.Error(err)
	}
	types := map[admin.WatchEvent_Type]string{admin.WatchEvent_PUT: "put", admin.WatchEvent_DELETE: "delete"}
	for {
		event, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return wire.Error(err)
		}
		o := event.GetObject()
		what, shown := types[event.GetType()]
		if !shown || name != "" && o.GetName() != name {
			continue
		}
		object, err := decodeObject(o)
		if err != nil {
			return err
		}
		full := resourceName(o.GetApiVersion(), o.GetKind(), o.GetName())
		if g.Printer.Format == output.JSON {
			err = g.Printer.JSONLine(eventDoc{what, event.GetRevision(), object})
		} else {
			g.Printer.Printf("%s %s -n %s\n", what, output.Clean(full), output.Clean(o.GetNamespace()))
		}
		if err != nil {
			return err
		}
	}
}

// explainMissing adds a hint to "not found": most often the namespace was forgotten.
func explainMissing(err error, k kind, namespace, name string) error {
	if status.Code(err) != codes.NotFound || hint.Of(err) != "" {
		return err
	}
	return hint.Wrapf(err, "search all namespaces: isthmus get %s -A (%s is not in namespace %s)", k.name, name, namespace)
}
