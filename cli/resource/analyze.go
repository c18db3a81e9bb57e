package resource

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

func newAnalyze(g *command.Globals, offline Config) *cobra.Command {
	var files command.Files
	var domain mesh.ClusterDomain
	c := &cobra.Command{
		Use:   "analyze [FILE...]",
		Short: "Check configuration for problems without applying it",
		Long: `Validates files as 'isthmus apply' does, together with the selected cluster's configuration.
Without files, it checks that configuration and the imported resources. Without a readable cluster,
it checks the files alone, and Services as for Kubernetes.

On Kubernetes, Isthmus need not be installed. The command lists Services, Istio resources, pods and
EndpointSlices, and skips the checks that your RBAC permissions do not allow. It also reads Istio's
meshConfig, from the cluster or the files. A protection that MeshSettings lacks is an error. With
files it is a warning, unless MeshSettings has trustIstio.

The exit code is 79 if any finding is an error. docs/reference/findings.md explains each code.`,
		Example: `  isthmus analyze canary.yaml
  isthmus analyze -R manifests
  isthmus --context west analyze
  isthmus --context west analyze canary.yaml`,
		RunE: func(c *cobra.Command, args []string) error {
			request, err := command.ApplyRequest(c, g, &files, args, true)
			if err != nil {
				return err
			}
			if g.InKubernetes() {
				if !g.At.IsZero() {
					return exit.Usagef("--at needs a control plane's history and cannot be used with a Kubernetes API server")
				}
				return analyzeKubernetes(c.Context(), g, offline, request, domain)
			}
			if len(request.GetFiles()) == 0 {
				return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
					response, err := cp.Config.Analyze(ctx, &adminpb.AnalyzeRequest{})
					if err != nil {
						return err
					}
					return printAnalyzed(&g.Printer, command.FindingsOf(response.GetFindings()))
				})
			}
			if !g.HasCluster() {
				return analyzeAlone(g, offline, request, domain, "no cluster selected")
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Config.Apply(ctx, request)
				if err != nil {
					return err
				}
				return printAnalyzed(&g.Printer, command.ApplyReportOf(response).Findings)
			})
		},
	}
	files.AddFlags(c)
	g.ReadsIstio(c)
	c.Flags().TextVar(&domain, "cluster-domain", domain, "DNS `domain` of the Kubernetes cluster's Services (default: that of the installed control plane, or cluster.local)")
	return command.Interruptible(g.Dated(c))
}

// decoded returns the objects of the files, what is wrong with each document alone, and Istio's configuration with the MeshSettings
// among the objects. It omits remarks about the Services that Kubernetes creates, which users do not edit.
func decoded(g *command.Globals, request *adminpb.ApplyRequest, domain mesh.ClusterDomain, stack ipstack.Stack,
) ([]config.Object, []mesh.Finding, istio.Configuration) {
	files := filesOf(request)
	for i := range files {
		files[i].ClusterDomain, files[i].IPStack = domain, stack
	}
	unset := istio.Namespaces(g.IstioNamespaces)[0] // an IstioOperator often has no namespace
	objects, findings, installed := config.DecodeWithIstio(files, request.GetDefaultNamespace(), unset)
	installed = installed.Within(g.IstioNamespaces)
	if i := slices.IndexFunc(objects, func(o config.Object) bool { return o.Kind == config.KindMeshSettings }); i >= 0 {
		installed.Settings = objects[i].JSON
	}
	return objects, slices.DeleteFunc(findings, func(f mesh.Finding) bool {
		service, ok := strings.CutPrefix(f.Object, config.KindService+" ")
		namespace, name, _ := strings.Cut(service, "/")
		return f.Level != mesh.LevelError && ok && mesh.ServiceName{Namespace: namespace, Name: name}.IsKubernetesOwn()
	}), installed
}

func filesOf(request *adminpb.ApplyRequest) []config.File {
	return terminal.Map(request.GetFiles(), func(f *adminpb.File) config.File { return config.File{Name: f.GetName(), Data: f.GetYaml()} })
}

// analyzeAlone checks files without a cluster, and says why.
func analyzeAlone(g *command.Globals, offline Config, request *adminpb.ApplyRequest, domain mesh.ClusterDomain, reason string) error {
	g.Printer.Progressf("%s: checking the files without any cluster's configuration", reason)
	objects, findings, installed := decoded(g, request, domain, ipstack.Dual) // the files may be for a cluster of either family
	findings = append(findings, comparedInFiles(installed)...)
	return printAnalyzed(&g.Printer, docOfFound(append(findings, offline.Analyze(nil, objects)...)))
}

// analyzeKubernetes checks what a cluster of Kubernetes has or, if there are files, those against it.
func analyzeKubernetes(ctx context.Context, g *command.Globals, offline Config, request *adminpb.ApplyRequest, domain mesh.ClusterDomain) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	cluster, err := offline.Kubernetes(ctx, g.Kubernetes, g.Namespace, domain)
	if err != nil && len(request.GetFiles()) > 0 && g.DefaultContext() != "" && !errors.Is(err, context.Canceled) {
		g.Printer.Progressf("warning: %v", err)
		return analyzeAlone(g, offline, request, domain, "cannot read context "+terminal.Clean(g.DefaultContext()))
	}
	if g.Namespace == "" && hint.CodeOf(err) == exit.CodeNotAllowed {
		return hint.Wrapf(err, "if your permissions cover one namespace, select it with -n; otherwise, %s", hint.Of(err))
	}
	if err != nil {
		return err
	}
	for _, limit := range cluster.Limits {
		g.Printer.Progressf("%s", limit)
	}
	if len(request.GetFiles()) > 0 {
		objects, found, installed := decoded(g, request, cluster.Domain, cluster.Stack)
		found = append(found, comparedInCluster(ctx, g, installed, cluster)...)
		return printAnalyzed(&g.Printer, docOfFound(append(found, cluster.Planned(objects)...)))
	}
	g.Printer.Progressf("%s read", terminal.Count(cluster.Objects, "object"))
	istio := compared(cluster.istio(ctx, g))
	return printAnalyzed(&g.Printer, docOfFound(append(istio, cluster.Findings(g.Namespace)...)))
}

func docOfFound(findings []mesh.Finding) []command.Finding {
	return terminal.Map(findings, func(f mesh.Finding) command.Finding {
		return command.Finding{Code: f.Code, Level: string(f.Level), Object: f.Object, Path: f.Path, File: f.File, Line: int32(f.Line), Message: f.Message, Fix: f.Fix}
	})
}

func printAnalyzed(p *terminal.Printer, findings []command.Finding) error {
	names := terminal.Map(findings, func(finding command.Finding) string { return finding.Code })
	wrong := command.ErrorsIn(findings)
	err := p.Print(terminal.View{Doc: struct {
		Findings []command.Finding `json:"findings"`
	}{findings}, Names: names, Text: func(p *terminal.Printer) {
		command.PrintGrouped(p, func(format string, args ...any) { p.Printf(format+"\n", args...) }, findings)
		if len(findings) == 0 {
			p.Progressf("no findings")
		}
	}})
	if err != nil || wrong == 0 {
		return err
	}
	return command.Refusal(terminal.Count(wrong, "error") + " found")
}
