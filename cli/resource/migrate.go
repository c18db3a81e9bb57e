package resource

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/istiotrust"
)

func newMigrate(g *command.Globals, offline Config) *cobra.Command {
	var files command.Files
	var domain mesh.ClusterDomain
	var contexts []string
	c := &cobra.Command{
		Use:   "migrate [FILE...]",
		Short: "Plan a move from Istio and show its progress",
		Long: `Reads a Kubernetes cluster, or only the given files, and changes nothing. Files may include an
IstioOperator and Istio's ConfigMaps. Isthmus need not be installed.

It analyzes the cluster as it will be after the move. Each namespace is ready, moving, moved or blocked,
and the plan says what it could not check. It prints the commands of the next step; run it again after
each, up to Istio's removal. -o json also has the later steps, the Helm values and the MeshSettings.
The exit code is 79 if anything is blocked.

If Istio spans clusters, pass all their contexts with --contexts. The plan then also joins the clusters
and exports the Services that they share. The first context becomes the authority of a new federation.

-o yaml prints only the MeshSettings, with the fields that the cluster's already has. The findings, and
the source and fingerprint of each root certificate, go to stderr. It fails if a file is unreadable, if
Istio's meshConfig is missing, unreadable or contradictory, or if its root certificate has expired.`,
		Example: `  isthmus --context east migrate
  isthmus --context east migrate -o yaml | kubectl --context east apply -f -
  isthmus migrate --contexts east,west
  isthmus migrate -R manifests`,
		RunE: func(c *cobra.Command, args []string) error {
			request, err := command.ApplyRequest(c, g, &files, args, true)
			if err != nil {
				return err
			}
			if c.Flags().Changed("contexts") {
				if err := validateContexts(g, contexts, len(request.GetFiles()) > 0); err != nil {
					return err
				}
				return migrateGroup(c.Context(), g, offline, contexts, domain)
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
	c.Flags().StringSliceVar(&contexts, "contexts", nil, "comma-separated kubeconfig contexts of all clusters of a multi-cluster Istio")
	c.Flags().TextVar(&domain, "cluster-domain", domain,
		"DNS `domain` of the Kubernetes cluster's Services (default: that of the installed control plane, or cluster.local)")
	return command.Interruptible(c)
}

func filesToMigrate(g *command.Globals, offline Config, request *adminpb.ApplyRequest, domain mesh.ClusterDomain) migrate.Input {
	documents := config.Documents(filesOf(request))
	objects, findings, installed := decoded(g, request, domain, installation.StackOf(documents))
	in := migrate.Input{
		Istio: installed, Objects: documents, DefaultNamespace: g.NamespaceOrDefault(),
		Findings: findings, ClusterDomain: domain,
	}
	// The decoded objects stand for those after the move, because their findings name a file and a line.
	objects = slices.DeleteFunc(objects, func(o config.Object) bool { return o.Kind == config.KindMeshSettings })
	for _, o := range objects {
		if compiled, _ := o.Value.(*rule.Object); compiled != nil && compiled.Gateway != nil {
			compiled.Gateway.IstioRevision = new(istiotrust.Revision)
		}
	}
	in.Analyze = func(after []map[string]any, settings map[string]any) []mesh.Finding {
		text, _ := json.Marshal(settings) // decoded JSON always encodes
		// The conversion has reported its findings.
		converted, _ := config.DecodeForKubernetes([]config.File{{Data: text, ClusterDomain: domain}}, "")
		updates := terminal.Map(slices.Concat(objects, converted), func(o config.Object) mesh.Update {
			return mesh.SetObject{Name: o.ID(), Value: o.Value}
		})
		converted = append(converted, offline.Pods(after)...)
		return append(offline.Analyze(nil, slices.Concat(objects, converted)), offline.Differences(updates)...)
	}
	return in
}

// trustPatience limits the wait for the control plane, without which a plan is still useful.
const trustPatience = 15 * time.Second

func clusterToMigrate(ctx context.Context, g *command.Globals, offline Config, domain mesh.ClusterDomain) (migrate.Input, error) {
	if !g.InKubernetes() {
		return migrate.Input{}, hint.Wrap(exit.Usagef("no Kubernetes cluster selected"), "pass --context NAME, or the files to read")
	}
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	in, err := offline.Migration(ctx, g.Kubernetes, g.IstioNamespaces, domain)
	in.Kubeconfig, in.Context = g.Kubernetes.Kubeconfig, cmp.Or(g.Kubernetes.Context, g.DefaultContext())
	if err != nil || !in.Istio.Installed || in.Istio.TrustDomain == "" {
		return in, err
	}
	ctx, cancel = context.WithTimeout(ctx, trustPatience)
	defer cancel()
	err = command.Connected(ctx, g, func(ctx context.Context, cp command.Client) (err error) {
		members, err := cp.Federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(members.GetClusters(), (*adminpb.Cluster).GetSelf); i >= 0 {
			in.Granted = members.GetClusters()[i].GetNamespaces()
		}
		checks, err := cp.Mesh.Check(ctx, &adminpb.CheckRequest{})
		if err != nil {
			return err
		}
		for _, c := range command.ChecksOf(checks.GetChecks()) {
			if c.ID == istiotrust.HandshakeCheck {
				in.Handshake = &health.Check{Status: c.Status, Message: c.Message, Hint: c.Hint}
			}
		}
		in.Trust, err = cp.Trust.TrustStatus(ctx, &adminpb.TrustStatusRequest{})
		return err
	})
	if err != nil {
		in.Unchecked = append(in.Unchecked, "whether Istio's CA has certified the Isthmus root CA: "+err.Error())
	}
	return in, nil
}

// compared returns what MeshSettings lacks of Istio's meshConfig.
func compared(istio istio.Configuration) []mesh.Finding {
	return migrate.Compare(istio, time.Now()).Findings()
}

// comparedInFiles is compared for files, which may be a part of a configuration or hold several clusters'. The findings are
// warnings, unless trustIstio shows that a move is under way.
func comparedInFiles(istio istio.Configuration) []mesh.Finding {
	c := migrate.Compare(istio, time.Now())
	return terminal.Map(c.Findings(), func(f mesh.Finding) mesh.Finding {
		if !c.TrustsIstio() {
			f.Level = mesh.LevelWarning
		}
		return f
	})
}

// comparedInCluster is comparedInFiles for files that would be applied to a cluster. Files with neither a meshConfig nor
// a MeshSettings change nothing about the comparison, and get no finding.
func comparedInCluster(ctx context.Context, g *command.Globals, files istio.Configuration, cluster *Cluster) []mesh.Finding {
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

func printPlan(p *terminal.Printer, plan migrate.Plan) error {
	if p.Format == terminal.YAML {
		return printSettings(p, plan)
	}
	names := terminal.Map(plan.Namespaces, func(n *migrate.Namespace) string { return "namespace/" + n.Name })
	err := p.Print(terminal.View{Doc: plan, Names: names, Text: func(p *terminal.Printer) {
		printPlanText(p, plan)
		printSteps(p, plan.Next, plan.Steps, false)
	}})
	if n := plan.BlockerCount(); err == nil && n > 0 {
		return command.Refusal(terminal.Count(n, "blocker") + " found")
	}
	return err
}

func printSettings(p *terminal.Printer, plan migrate.Plan) error {
	command.PrintGrouped(p, p.Progressf, onOneLine(plan.SettingsFindings))
	if n := len(plan.Unreliable); n > 0 {
		return command.Refusal("cannot derive MeshSettings: " + terminal.Count(n, "error") + " found")
	}
	for _, root := range plan.IstioRoots {
		p.Progressf("trustIstio has the root certificate %s", terminal.Clean(root.String()))
	}
	if plan.BlockerCount() > 0 {
		p.Progressf("after you apply this, run isthmus migrate again to see what still blocks the move")
	}
	return p.Print(terminal.View{Doc: plan.MeshSettings})
}
