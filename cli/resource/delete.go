package resource

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// deletedDoc is one object that was deleted.
type deletedDoc struct {
	Kind      string `json:"kind"`
	Name      string `json:"name"`
	Namespace string `json:"namespace"`
}

func newDelete(g *command.Globals) *cobra.Command {
	var files command.Files
	c := &cobra.Command{
		Use:   "delete (KIND NAME | KIND/NAME | -f FILE...)",
		Short: "Delete a resource by name, or the resources in files",
		Long: `Deletes one resource, or all resources in the files. It deletes in the reverse of the order of
'isthmus apply', and warns of dangling references and of connections that close. A missing resource
does not stop the other deletions, but the exit code is 1.`,
		Example: `  isthmus --context west delete virtualservice reviews -n shop
  isthmus --context west delete -f canary.yaml`,
		ValidArgsFunction: completeKinds,
		RunE: func(c *cobra.Command, args []string) error {
			if len(files.Paths) == 0 {
				args = splitKindName(args)
			}
			switch {
			case g.AllNamespaces:
				return exit.Usagef("delete does not support -A; specify the namespace with -n")
			case len(files.Paths) > 0 && len(args) > 0 && namesKind(args[0]):
				return exit.Usagef("specify either KIND NAME or -f, not both")
			case len(files.Paths) > 0:
				request, err := command.ApplyRequest(c, g, &files, args, true)
				if err != nil {
					return err
				}
				return deleteFiles(c.Context(), g, request)
			case len(args) != 2:
				return exit.Usagef("specify a resource as KIND NAME, or files with -f")
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				one := deletedDoc{Kind: kindNamed(args[0]).name, Name: args[1], Namespace: g.NamespaceOrDefault()}
				findings, err := deleteOne(ctx, cp, one)
				if err != nil {
					return err
				}
				return printDeleted(&g.Printer, map[string]any{"deleted": one, "findings": findings}, []deletedDoc{one}, findings)
			})
		},
	}
	files.AddFlags(c)
	return command.Interruptible(c)
}

// namesKind reports whether an argument after -f is a kind, as opposed to another file.
func namesKind(arg string) bool {
	_, ok := config.KindNamed(arg)
	return ok
}

// maxFailuresShown limits the failed deletions that the error lists.
const maxFailuresShown = 20

func deleteOne(ctx context.Context, cp command.Client, one deletedDoc) ([]command.Finding, error) {
	response, err := cp.Config.Delete(ctx, &adminpb.DeleteRequest{Kind: one.Kind, Namespace: one.Namespace, Name: one.Name})
	if err != nil {
		return nil, command.ExplainMissing(err, one.Kind, one.Namespace, one.Name)
	}
	return command.FindingsOf(response.GetFindings()), nil
}

// deleteFiles deletes what files have. Of a file with an error nobody knows all that is meant: then it deletes nothing.
func deleteFiles(ctx context.Context, g *command.Globals, request *adminpb.ApplyRequest) error {
	decode := config.Decode
	if g.InKubernetes() {
		decode = config.DecodeForKubernetes
	}
	files := filesOf(request)
	for i := range files {
		files[i].IPStack = ipstack.Dual // an address of either family is no reason to keep an object
	}
	objects, found := decode(files, request.GetDefaultNamespace())
	if slices.ContainsFunc(found, func(f mesh.Finding) bool { return f.Level == mesh.LevelError && f.Code != mesh.CodeLostRestriction }) {
		return printAnalyzed(&g.Printer, docOfFound(found))
	}
	slices.Reverse(objects)
	return command.WithClient(ctx, g, func(ctx context.Context, cp command.Client) error {
		deleted, findings := []deletedDoc{}, []command.Finding{}
		var failed error
		var closes []command.Finding // unlike other findings, these hold whatever is deleted later
		failures := 0
		for _, o := range objects {
			one := deletedDoc{Kind: o.Kind, Name: o.Name, Namespace: o.Namespace}
			left, err := deleteOne(ctx, cp, one)
			switch {
			case err == nil:
				deleted, findings = append(deleted, one), findings[:0] // those of the last are about what is left of all
				for _, f := range left {
					if f.Code == mesh.CodeClosesConnections {
						closes = append(closes, f)
					} else {
						findings = append(findings, f)
					}
				}
				continue
			case failed == nil:
				failed = err
			case failures < maxFailuresShown:
				failed = fmt.Errorf("%w; %w", failed, err)
			}
			if failures++; ctx.Err() != nil {
				break
			}
		}
		if failures > maxFailuresShown {
			failed = fmt.Errorf("%w; %d more deletions failed", failed, failures-maxFailuresShown)
		}
		findings = slices.DeleteFunc(findings, func(f command.Finding) bool { // of what went a moment ago
			return slices.ContainsFunc(deleted, func(d deletedDoc) bool { return f.Object == d.Kind+" "+d.Namespace+"/"+d.Name })
		})
		findings = append(findings, closes...)
		return errors.Join(printDeleted(&g.Printer, map[string]any{"objects": deleted, "findings": findings}, deleted, findings), failed)
	})
}

func printDeleted(p *terminal.Printer, doc any, deleted []deletedDoc, findings []command.Finding) error {
	var names []string
	for _, one := range deleted {
		k := kindNamed(one.Kind)
		names = append(names, command.ResourceName(k.apiVersion, k.name, one.Name))
	}
	return p.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
		command.PrintFindings(p, p.Progressf, findings)
		for _, name := range names {
			p.Printf("%s deleted\n", name)
		}
	}})
}
