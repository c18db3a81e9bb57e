package resource

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

func newApply(g *command.Globals) *cobra.Command {
	var files command.Files
	var dryRun bool
	c := &cobra.Command{
		Use:   "apply -f FILE...",
		Short: "Apply configuration from files",
		Long: `Applies the YAML or JSON documents of all files as one change. If any document has an error, nothing
is applied (exit code 79). Warnings do not block it. A change that is too large for one etcd
transaction is written in several.

Warning ISM0228 names the open connections that a change closes; --dry-run shows it first.

Output from kubectl and Helm is accepted. Kinds that do not configure the mesh, such as
Deployments, are skipped with a warning.

A document replaces the stored resource. If it sets metadata.resourceVersion and the stored version
differs, the command fails with the error code "conflict".`,
		Example: `  isthmus --context west apply -f canary.yaml
  isthmus --context west apply -R -f manifests
  cat canary.yaml | isthmus --context west apply --dry-run -f -`,
		RunE: func(c *cobra.Command, args []string) error {
			request, err := command.ApplyRequest(c, g, &files, args, dryRun)
			if err != nil {
				return err
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Config.Apply(ctx, request)
				if err != nil {
					return brokenOff(err, dryRun)
				}
				return printApplied(&g.Printer, response, dryRun)
			})
		},
	}
	files.AddFlags(c)
	command.DryRunFlag(c, &dryRun, "validate only; change nothing")
	command.Must(c.MarkFlagRequired("filename"))
	return command.Interruptible(c)
}

// brokenOff explains an error after which the control plane's response is missing.
func brokenOff(err error, dryRun bool) error {
	lost := []codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.Canceled}
	if dryRun || hint.Of(err) != "" || !slices.Contains(lost, status.Code(err)) {
		return err
	}
	return hint.Wrap(fmt.Errorf("apply broke off, and some objects may be stored: %w", err), "run the command again; that is safe")
}

func printApplied(p *terminal.Printer, response *adminpb.ApplyResponse, dryRun bool) error {
	doc := command.ApplyReportOf(response)
	names := terminal.Map(doc.Objects, func(object command.Applied) string {
		return command.ResourceName(object.APIVersion, object.Kind, object.Name)
	})
	refused := command.ErrorsIn(doc.Findings)
	if !doc.Applied && refused == 0 && !dryRun {
		refused = 1 // the control plane refused without saying why: still not applied
	}
	err := p.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
		command.PrintFindings(p, p.Progressf, doc.Findings)
		if refused > 0 {
			return
		}
		for i, object := range doc.Objects {
			suffix := ""
			if dryRun {
				suffix = " (dry run)"
			}
			p.Printf("%s %s%s\n", names[i], object.Outcome, suffix)
		}
		if len(doc.Objects) == 0 {
			p.Progressf("nothing to apply: the files contain no mesh configuration")
		}
	}})
	if err != nil || refused == 0 {
		return err
	}
	return command.Refusal("nothing was applied: " + terminal.Count(refused, "error"))
}
