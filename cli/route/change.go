package route

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/draft"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
)

// changeDoc is how an object of a file differs from the one that there is.
type changeDoc struct {
	Object  string `json:"object"`
	Outcome string `json:"outcome"` // created, configured, unchanged
	Diff    string `json:"diff"`
}

func newRouteDiff(g *command.Globals) *cobra.Command {
	var files command.Files
	c := &cobra.Command{
		Use:   "diff -f FILE...",
		Short: "Show what apply would change",
		Long: `Compares the files with the cluster's configuration and changes nothing. The exit code is 0 if there
are no differences, 2 if there are differences, and 79 if 'isthmus apply' would reject the files.`,
		Example: "  isthmus --context west route diff -f canary.yaml",
		RunE: func(c *cobra.Command, args []string) error {
			request, err := command.ApplyRequest(c, g, &files, args, true)
			if err != nil {
				return err
			}
			changed := false
			err = command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				changed, err = printChanges(ctx, &g.Printer, cp, request)
				return err
			})
			if err == nil && changed {
				return exit.Silently(exit.Differences)
			}
			return err
		},
	}
	files.AddFlags(c)
	command.Must(c.MarkFlagRequired("filename"))
	return command.Interruptible(c)
}

// printChanges prints the differences, and tells whether there are any.
func printChanges(ctx context.Context, p *terminal.Printer, cp command.Client, request *adminpb.ApplyRequest) (bool, error) {
	response, err := cp.Config.Apply(ctx, request)
	if err != nil {
		return false, err
	}
	findings := command.FindingsOf(response.GetFindings())
	changes, current := []changeDoc{}, currentObjects{}
	for i, o := range response.GetObjects() {
		doc := changeDoc{Object: draft.Name(o), Outcome: response.GetOutcomes()[i]}
		if doc.Outcome != "unchanged" {
			if doc.Diff, err = current.difference(ctx, cp, o, doc.Object); err != nil {
				return false, err
			}
			changes = append(changes, doc)
		}
	}
	wrong := command.ErrorsIn(findings)
	err = p.Print(terminal.View{Doc: struct {
		Findings []command.Finding `json:"findings"`
		Changes  []changeDoc       `json:"changes"`
	}{findings, changes}, Names: objectsOf(changes), Text: func(p *terminal.Printer) {
		command.PrintFindings(p, p.Progressf, findings)
		for _, c := range changes {
			printDiff(p, c.Diff)
		}
		if wrong == 0 && len(changes) == 0 {
			p.Progressf("no differences")
		}
	}})
	if err == nil && wrong > 0 {
		err = command.Refusal("apply would reject the files: " + terminal.Count(wrong, "error"))
	}
	return len(changes) > 0, err
}

func objectsOf(changes []changeDoc) []string {
	return terminal.Map(changes, func(c changeDoc) string { return c.Object })
}

// currentObjects caches the JSON of stored objects by name, for each kind and namespace. The control plane lists a namespace
// to find one object, so a request for each object would take quadratic time.
type currentObjects map[[2]string]map[string][]byte

// difference is the one between the object that there is, if any, and another in its place.
func (c currentObjects) difference(ctx context.Context, cp command.Client, next *adminpb.Object, name string) (string, error) {
	key := [2]string{next.GetKind(), next.GetNamespace()}
	if _, listed := c[key][next.GetName()]; next.GetVersion() > 0 && !listed {
		request := &adminpb.GetRequest{Kind: next.GetKind(), Namespace: next.GetNamespace()}
		if len(c[key]) < maxSingleGets {
			request.Name = next.GetName()
		}
		response, err := cp.Config.Get(ctx, request)
		if err != nil {
			return "", err
		}
		if c[key] == nil {
			c[key] = map[string][]byte{}
		}
		for _, o := range response.GetObjects() {
			c[key][o.GetName()] = o.GetJson()
		}
	}
	return draft.Diff(name+" (now)", c[key][next.GetName()], name+" (then)", next.GetJson())
}

// maxSingleGets is the number of objects of one kind and namespace that are requested by name before the rest are listed.
const maxSingleGets = 16

// printDiff prints a unified diff; its first line is for programs.
func printDiff(p *terminal.Printer, text string) {
	for line := range strings.Lines(text) {
		color := terminal.Plain
		switch {
		case strings.HasPrefix(line, "diff "):
			continue
		case strings.HasPrefix(line, "+"):
			color = terminal.Green
		case strings.HasPrefix(line, "-"):
			color = terminal.Red
		}
		p.Printf("%s\n", p.Paint(color, terminal.Clean(strings.TrimSuffix(line, "\n"))))
	}
}

// keptDoc is one version of an object.
type keptDoc struct {
	Version int64           `json:"version"`
	Object  json.RawMessage `json:"object"`
	// Diff is what it changed; empty for the oldest that is kept.
	Diff string `json:"diff"`
}

func newRouteHistory(g *command.Globals) *cobra.Command {
	var kindName string
	c := &cobra.Command{
		Use:   "history [KIND/]NAME",
		Short: "Show the change history of a VirtualService or another resource",
		Long: `Shows up to 20 stored versions of a resource, newest first, with the diff of each. The control plane
retains the last 1,000 changes across all resources. On Kubernetes, only the current version is
stored.`,
		Example: "  isthmus --cluster west route history reviews -n shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				versions, err := history(ctx, g, cp, kindName, args[0])
				if err != nil {
					return err
				}
				docs := []keptDoc{}
				for i, v := range versions {
					doc := keptDoc{Version: v.GetVersion(), Object: v.GetJson()}
					if i+1 < len(versions) {
						before := versions[i+1]
						if doc.Diff, err = draft.Diff(fmt.Sprintf("version %d", before.GetVersion()), before.GetJson(), fmt.Sprintf("version %d", v.GetVersion()), v.GetJson()); err != nil {
							return err
						}
					}
					docs = append(docs, doc)
				}
				return g.Printer.Print(terminal.View{Doc: terminal.NewList("VersionList", docs), Text: func(p *terminal.Printer) {
					for _, d := range docs {
						if d.Diff == "" {
							p.Printf("version %d is the oldest stored version\n", d.Version)
							continue
						}
						printDiff(p, d.Diff)
					}
				}})
			})
		},
	}
	c.Flags().StringVar(&kindName, "kind", config.KindVirtualService, "kind of the resource")
	return c
}

func newRouteUndo(g *command.Globals) *cobra.Command {
	var kindName string
	var version int64
	c := &cobra.Command{
		Use:   "undo [KIND/]NAME",
		Short: "Revert the last change to a VirtualService or another resource",
		Long: `Applies the previous version as a new change, so a second undo reverts the first. It is not
available on Kubernetes, which stores no earlier version.`,
		Example: "  isthmus --cluster west route undo reviews -n shop",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				versions, err := history(ctx, g, cp, kindName, args[0])
				if err != nil {
					return err
				}
				next, to, err := draft.Back(versions, version)
				if err != nil {
					return err
				}
				return put(ctx, &g.Printer, cp, next, fmt.Sprintf("was reverted to version %d", to))
			})
		},
	}
	c.Flags().StringVar(&kindName, "kind", config.KindVirtualService, "kind of the resource")
	c.Flags().Int64Var(&version, "to", 0, "version to revert to (default: the previous one)")
	return c
}

func history(ctx context.Context, g *command.Globals, cp command.Client, kindName, name string) ([]*adminpb.Object, error) {
	if g.AllNamespaces {
		return nil, exit.Usagef("-A cannot be used with a name; specify the namespace of %s with -n", name)
	}
	if written, short, qualified := strings.Cut(name, "/"); qualified {
		kindName, name = written, short
	}
	kind := command.KindName(kindName)
	response, err := cp.Config.History(ctx, &adminpb.HistoryRequest{Kind: kind, Namespace: g.NamespaceOrDefault(), Name: name})
	if err != nil {
		return nil, command.ExplainMissing(err, kind, g.NamespaceOrDefault(), name)
	}
	return response.GetObjects(), nil
}
