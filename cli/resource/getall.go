package resource

import (
	"context"
	"fmt"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// allKinds is the argument of get that stands for every kind.
const allKinds = "all"

// splitKindName turns the single argument KIND/NAME into two.
func splitKindName(args []string) []string {
	if len(args) == 1 {
		if kind, name, ok := strings.Cut(args[0], "/"); ok && kind != "" && name != "" {
			return []string{kind, name}
		}
	}
	return args
}

// getAll prints one table for each kind that has objects, or one List of them all.
func getAll(ctx context.Context, g *command.Globals, cp command.Client) error {
	doc := terminal.List[map[string]any]{APIVersion: "v1", Kind: "List", Items: []map[string]any{}}
	var names []string
	var tables []func(*terminal.Printer)
	for _, known := range config.Kinds() {
		k := kindNamed(known.Name)
		request := &adminpb.GetRequest{Kind: k.name, Namespace: g.NamespaceOrDefault(), AllNamespaces: g.AllNamespaces}
		request.Acceptance = k.travels() && g.Printer.Format == terminal.Wide
		response, err := cp.Config.Get(ctx, request)
		if code := hint.CodeOf(err); code == "no_definition" || code == "unknown_kind" { // no CRD, or an older control plane
			continue
		} else if err != nil {
			return fmt.Errorf("list %s: %w", known.Resource(), err)
		}
		stored, first := response.GetObjects(), len(doc.Items)
		for _, o := range stored {
			object, err := decodeObject(o)
			if err != nil {
				return err
			}
			doc.Items = append(doc.Items, object)
			names = append(names, command.ResourceName(o.GetApiVersion(), o.GetKind(), o.GetName()))
		}
		if len(stored) > 0 {
			tables = append(tables, func(p *terminal.Printer) {
				p.Printf("%s:\n", k.name)
				printObjects(g, p, k, stored, doc.Items[first:])
			})
		}
	}
	return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
		for i, table := range tables {
			if i > 0 {
				p.Printf("\n")
			}
			table(p)
		}
		if len(tables) == 0 {
			printObjects(g, p, kind{name: "resources"}, nil, nil)
		}
	}})
}
