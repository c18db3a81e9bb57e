package cli

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/output"
	"isthmus.dev/isthmus/mesh"
)

func newAnalyze(g *Globals) *cobra.Command {
	c := &cobra.Command{
		Use:   "analyze [FILE...]",
		Short: "Check configuration for problems without applying it",
		Long: `Validates configuration files in the same way as 'isthmus apply', but changes nothing. If a cluster
is selected, the files are checked together with that cluster's configuration. Without files, the
command checks the cluster's configuration and the resources imported from other clusters.

With --context or --kubeconfig, the command reads Services and Istio resources from the Kubernetes
API server. Isthmus need not be installed, and you need only RBAC permission to list those
resources. Pods are not inspected.

The exit code is 79 if any finding is an error. docs/reference/findings.md explains each code.`,
		Example: `  isthmus analyze canary.yaml
  isthmus --context west analyze
  isthmus --context west analyze canary.yaml`,
		RunE: func(c *cobra.Command, args []string) error {
			request, err := g.applyRequest(args, true)
			if err != nil {
				return err
			}
			if g.inKubernetes() {
				if !g.at.IsZero() {
					return exit.Usagef("--at needs a control plane's history and cannot be used with a Kubernetes API server")
				}
				return g.analyzeKubernetes(c.Context(), g.Kubernetes, request)
			}
			if len(args) == 0 {
				return g.with(c.Context(), func(ctx context.Context, cp client) error {
					response, err := cp.config.Analyze(ctx, &admin.AnalyzeRequest{})
					if err != nil {
						return err
					}
					return g.printAnalyzed(docOfFindings(response.GetFindings()))
				})
			}
			if _, nowhere := g.AdminSocket(); hint.CodeOf(nowhere) == exit.CodeUsage {
				g.Printer.Progressf("no cluster selected: checking the files without any cluster's configuration")
				objects, findings := decoded(request)
				return g.printAnalyzed(docOfFound(append(findings, g.config.Analyze(nil, objects)...)))
			}
			return g.with(c.Context(), func(ctx context.Context, cp client) error {
				response, err := cp.config.Apply(ctx, request)
				if err != nil {
					return err
				}
				return g.printAnalyzed(docOfApply(response).Findings)
			})
		},
	}
	g.dated(c)
	return c
}

// decoded are the objects of the files, and what is wrong with each document alone.
func decoded(request *admin.ApplyRequest) ([]config.Object, []mesh.Finding) {
	var files []config.File
	for _, f := range request.GetFiles() {
		files = append(files, config.File{Name: f.GetName(), Data: f.GetYaml()})
	}
	return config.Decode(files, request.GetDefaultNamespace())
}

// analyzeKubernetes checks what a cluster of Kubernetes has or, if there are files, those against it.
func (g *Globals) analyzeKubernetes(ctx context.Context, from Kubernetes, request *admin.ApplyRequest) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	stored, err := g.config.Objects(ctx, from, g.Namespace)
	if err != nil {
		return err
	}
	there, findings := config.Decode(stored, "")
	for i := range there {
		there[i].File, there[i].Line = "", 0
	}
	for i := range findings {
		findings[i].File, findings[i].Line = "", 0
	}
	if files := request.GetFiles(); len(files) > 0 {
		objects, found := decoded(request)
		return g.printAnalyzed(docOfFound(append(found, g.config.Analyze(there, objects)...)))
	}
	g.Printer.Progressf("%s read", count(len(stored), "object"))
	return g.printAnalyzed(docOfFound(append(findings, g.config.Analyze(nil, there)...)))
}

func docOfFound(findings []mesh.Finding) []findingDoc {
	docs := []findingDoc{}
	for _, f := range findings {
		docs = append(docs, findingDoc{Code: f.Code, Level: string(f.Level), Object: f.Object, Path: f.Path, File: f.File, Line: int32(f.Line), Message: f.Message, Fix: f.Fix})
	}
	return docs
}

func (g *Globals) printAnalyzed(findings []findingDoc) error {
	var names []string
	for _, finding := range findings {
		names = append(names, finding.Code)
	}
	wrong := errorsIn(findings)
	err := g.Printer.Print(output.View{Doc: struct {
		Findings []findingDoc `json:"findings"`
	}{findings}, Names: names, Text: func(p *output.Printer) {
		printFindings(p, func(format string, args ...any) { p.Printf(format+"\n", args...) }, findings)
		if len(findings) == 0 {
			p.Progressf("no findings")
		}
	}})
	if err != nil || wrong == 0 {
		return err
	}
	return refusal(count(wrong, "error") + " found")
}
