package resource

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/cmd/isthmus/internal/migrate"
	"isthmus.dev/isthmus/cmd/isthmus/internal/report"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/istioinstall"
	"isthmus.dev/isthmus/internal/output"
	"isthmus.dev/isthmus/internal/several"
	"isthmus.dev/isthmus/mesh"
)

func newMigrate(g *cli.Globals, offline Config) *cobra.Command {
	var files cli.Files
	var domain mesh.ClusterDomain
	c := &cobra.Command{
		Use:   "migrate [FILE...]",
		Short: "Plan a move from Istio and show its progress",
		Long: `Reads a Kubernetes cluster, or only the given files, and changes nothing. Files may include an
IstioOperator and Istio's ConfigMaps. Isthmus need not be installed.

It prints the Helm values and MeshSettings that match Istio's configuration, the change that Istio
needs, the defaults that differ, and the next step. Each namespace is ready, moving, moved or blocked.
Run it again after each step; it says when Istio can be removed. The exit code is 79 if anything is
blocked.

-o yaml prints only the MeshSettings, with the fields that the cluster's already has. The findings, and
the source and fingerprint of each root certificate, go to stderr. It fails if a file is unreadable, if
Istio's meshConfig is missing, unreadable or contradictory, or if its root certificate has expired.`,
		Example: `  isthmus --context east migrate
  isthmus --context east migrate -o yaml | kubectl --context east apply -f -
  isthmus migrate -R manifests`,
		RunE: func(c *cobra.Command, args []string) error {
			request, err := client.ApplyRequest(c, g, &files, args, true)
			if err != nil {
				return err
			}
			var in migrate.Input
			if len(request.GetFiles()) > 0 {
				in = filesToMigrate(g, offline, request, domain)
			} else if in, err = clusterToMigrate(c.Context(), g, offline, domain); err != nil {
				return err
			}
			in.Now = time.Now()
			return printPlan(&g.Printer, migrate.New(in))
		},
	}
	files.AddFlags(c)
	g.ReadsIstio(c)
	c.Flags().TextVar(&domain, "cluster-domain", domain,
		"DNS `domain` of the Kubernetes cluster's Services (default: that of the installed control plane, or cluster.local)")
	return cli.Interruptible(c)
}

func filesToMigrate(g *cli.Globals, offline Config, request *admin.ApplyRequest, domain mesh.ClusterDomain) migrate.Input {
	objects, findings := decoded(request, domain)
	return migrate.Input{
		Istio: istioInFiles(g, request, objects), Objects: output.Map(objects, config.Object.ID),
		Findings: append(findings, offline.Analyze(nil, objects)...), ClusterDomain: domain,
	}
}

func clusterToMigrate(ctx context.Context, g *cli.Globals, offline Config, domain mesh.ClusterDomain) (migrate.Input, error) {
	if !g.InKubernetes() {
		return migrate.Input{}, hint.Wrap(exit.Usagef("no Kubernetes cluster selected"), "pass --context NAME, or the files to read")
	}
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	cluster, err := offline.Kubernetes(ctx, g.Kubernetes, g.Namespace, domain)
	if err != nil {
		return migrate.Input{}, err
	}
	return migrate.Input{
		Istio: cluster.istio(ctx, g), Objects: cluster.Names, Findings: cluster.Findings(""),
		InCluster: true, Pods: cluster.Meshed, Limits: cluster.Limits, ClusterDomain: cluster.Domain,
	}, nil
}

// istioInFiles returns Istio's configuration in the files, with the MeshSettings among their objects.
func istioInFiles(g *cli.Globals, request *admin.ApplyRequest, objects []config.Object) istioinstall.Configuration {
	unset := istioinstall.Namespaces(g.IstioNamespaces)[0] // an IstioOperator often has no namespace
	out := config.IstioConfiguration(filesOf(request), unset).Within(g.IstioNamespaces)
	if i := slices.IndexFunc(objects, func(o config.Object) bool { return o.Kind == config.KindMeshSettings }); i >= 0 {
		out.Settings = objects[i].JSON
	}
	return out
}

// compared returns what MeshSettings lacks of Istio's meshConfig.
func compared(istio istioinstall.Configuration) []mesh.Finding {
	return migrate.Compare(istio, time.Now()).Findings()
}

// comparedInFiles is compared for files, which may be a part of a configuration or hold several clusters'. The findings are
// warnings, unless trustIstio shows that a move is under way.
func comparedInFiles(istio istioinstall.Configuration) []mesh.Finding {
	c := migrate.Compare(istio, time.Now())
	return output.Map(c.Findings(), func(f mesh.Finding) mesh.Finding {
		if !c.TrustsIstio() {
			f.Level = mesh.LevelWarning
		}
		return f
	})
}

// comparedInCluster is comparedInFiles for files that would be applied to a cluster. Files with neither a meshConfig nor
// a MeshSettings change nothing about the comparison, and get no finding.
func comparedInCluster(ctx context.Context, g *cli.Globals, files istioinstall.Configuration, cluster *Cluster) []mesh.Finding {
	if files.Settings == nil && len(files.MeshConfigs)+len(files.Ignored) == 0 {
		return nil
	}
	istio := cluster.istio(ctx, g)
	if files.Settings != nil {
		istio.Settings, istio.SettingsErr = files.Settings, nil
	}
	if len(files.MeshConfigs) > 0 {
		istio.MeshConfigs, istio.Unlisted = files.MeshConfigs, nil
	}
	istio.Ignored = append(files.Ignored, istio.Ignored...)
	return comparedInFiles(istio)
}

func printPlan(p *output.Printer, plan migrate.Plan) error {
	if p.Format == output.YAML {
		return printSettings(p, plan)
	}
	names := output.Map(plan.Namespaces, func(n *migrate.Namespace) string { return "namespace/" + n.Name })
	err := p.Print(output.View{Doc: plan, Names: names, Text: func(p *output.Printer) { printPlanText(p, plan) }})
	if n := plan.BlockerCount(); err == nil && n > 0 {
		return report.Refusal(output.Count(n, "blocker") + " found")
	}
	return err
}

func printSettings(p *output.Printer, plan migrate.Plan) error {
	report.PrintFindings(p, p.Progressf, docOfFound(plan.SettingsFindings))
	if n := len(plan.Unreliable); n > 0 {
		return report.Refusal("cannot derive MeshSettings: " + output.Count(n, "error") + " found")
	}
	for _, root := range plan.IstioRoots {
		p.Progressf("trustIstio has the root certificate %s", output.Clean(root.String()))
	}
	if plan.BlockerCount() > 0 {
		p.Progressf("after you apply this, run isthmus migrate again to see what still blocks the move")
	}
	return p.Print(output.View{Doc: plan.MeshSettings})
}

func printPlanText(p *output.Printer, plan migrate.Plan) {
	line := func(format string, args ...any) { p.Printf("  "+format+"\n", args...) }
	printYAML := func(title string, value any) {
		p.Printf("%s:\n", title)
		encoded, _ := yaml.Marshal(value) // decoded JSON always encodes
		for text := range strings.Lines(string(encoded)) {
			line("%s", strings.TrimSuffix(text, "\n"))
		}
		p.Printf("\n")
	}
	printList := func(title string, items []string) {
		if len(items) > 0 {
			p.Printf("%s:\n  - %s\n\n", title, strings.Join(output.Map(items, output.Clean), "\n  - "))
		}
	}
	printFindings := func(title string, findings []mesh.Finding) {
		if len(findings) > 0 {
			p.Printf("%s:\n", output.Clean(title))
			report.PrintFindings(p, line, docOfFound(findings))
			p.Printf("\n")
		}
	}
	printYAML("Helm values", plan.HelmValues)
	printYAML("MeshSettings (-o yaml prints only this)", plan.MeshSettings)
	printList("Root certificates in trustIstio", output.Map(plan.IstioRoots, migrate.Root.String))
	printList("Changes in Istio", plan.IstioChanges)
	printList("Differences from Istio (docs/from-istio.md lists all)", plan.Differences)
	printFindings("Warnings", plan.Warnings)
	printFindings("Blockers of all namespaces", plan.Blockers)
	grid := output.NewGrid("NAMESPACE", "STATE", "ISTIO PODS", "ISTHMUS PODS", "BLOCKED BY")
	for _, n := range plan.Namespaces {
		printFindings("Blockers of namespace "+n.Name, n.Blockers)
		objects := slices.Compact(output.Map(n.Blockers, func(f mesh.Finding) string { return f.Object }))
		if len(objects) == 0 && n.State == migrate.Blocked {
			objects = []string{"the blockers of all namespaces"}
		}
		grid.Row(n.Name, string(n.State), strconv.Itoa(n.IstioPods), strconv.Itoa(n.IsthmusPods), several.Of(objects, 2))
	}
	grid.Print(p, "no namespace has mesh objects or pods with a proxy")
	p.Printf("\nNext step: %s\n", output.Clean(plan.Next))
}
