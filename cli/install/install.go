// Package install implements the commands that manage an installation: `isthmus install`, `upgrade`, `uninstall`, `check` and `version`.
package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh/health"
)

// Commands returns the top-level commands of this package.
func Commands(g *command.Globals, open command.Opener) []*cobra.Command {
	return []*cobra.Command{newInstall(g, open), newUpgrade(g, open), newUninstall(g, open), newCheck(g, open), newVersion(g)}
}

// installedDoc is what install prints in JSON.
type installedDoc struct {
	Objects []installedObject `json:"objects"`
	// Of a federation that was founded or joined.
	Cluster      string `json:"cluster,omitempty"`
	Federation   string `json:"federation,omitempty"`
	Role         string `json:"role,omitempty"` // authority or member
	RecoveryFile string `json:"recoveryFile,omitempty"`
	Passphrase   string `json:"passphrase,omitempty"`

	Proxies proxyStages `json:"proxies,omitzero"`
}

type installedObject struct {
	Object  string `json:"object"`
	Outcome string `json:"outcome"` // created, configured, unchanged, deleted, rejected (an optional CRD), or kept: it is somebody else's
}

// founding is what install is told of a federation.
type founding struct {
	cluster, federation, region, recovery string
	// declared is set if the Helm values specify the membership. They may name a Secret with a join token instead of founding.
	declared   bool
	joinSecret string
}

const installHelp = `Applies the Isthmus Helm chart and waits until its pods are ready and its load balancers have
addresses (5 minutes unless --timeout is set). It reports why a pod is rejected or stuck as soon as
that happens. Running the command again applies only what changed, and deletes objects that the chart
no longer renders. -o yaml prints the manifests and applies nothing.

A released CLI installs its release's images. Otherwise, name the images with the values image.registry
and image.tag, or with the variables ISTHMUS_REGISTRY and ISTHMUS_TAG. --set profile=demo installs a
one-cluster federation with an ingress gateway and the dashboard, and needs no load balancer.

With --cluster and --federation, or the Helm values federation.cluster and federation.name, it also
creates a federation, as 'isthmus cluster init' does. With federation.joinTokenSecret, the command
waits for the join if that Secret exists. Until the cluster has created or joined a federation, new
pods that are labelled for injection get a sidecar and wait.

If Istio's meshConfig has protections such as REGISTRY_ONLY, a first installation creates a MeshSettings
with them. It stops if that is not possible, or if an existing MeshSettings lacks one.

` + dnsHelp

func newInstall(g *command.Globals, open command.Opener) *cobra.Command {
	var files, set []string
	var apis definitions
	var found founding
	var gateway gatewayFlags
	var dns dnsMode
	c := &cobra.Command{
		Use:   "install [--context NAME] [--cluster NAME --federation F]",
		Short: "Install Isthmus in a Kubernetes cluster",
		Long:  installHelp,
		Example: "  isthmus install --set profile=demo -y\n" +
			"  isthmus install --context east --cluster east --federation mesh.example.com\n  isthmus install --context west\n" +
			"  isthmus install -o yaml --set image.registry=registry.example.com/isthmus",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			g.Timeout = g.Patience(c, installTimeout)
			if err := dns.validate(g.Printer.Format); err != nil {
				return err
			}
			if (found.cluster == "") != (found.federation == "") {
				return exit.Usagef("--cluster and --federation must be used together")
			}
			if found.federation != "" {
				if err := command.CheckNames(found.cluster, found.federation); err != nil {
					return err
				}
			}
			more, err := gateway.values()
			if err != nil {
				return err
			}
			apis.values = valuesFromEnv(g)
			documents, err := manifestsOver(apis.values, files, slices.Concat(set, more))
			if err != nil {
				return err
			}
			region, names := adoptRegion(apis.values, found.region), adoptProfileFederation(apis.values, documents, found)
			if region || names {
				if documents, err = manifestsOver(apis.values, nil, nil); err != nil {
					return err
				}
			}
			if found, err = found.withValues(apis.values); err != nil {
				return err
			}
			if g.Printer.Format == terminal.YAML {
				if !apis.only && !hasRegistry(apis.values) && version.Registry() == "" {
					warn(&g.Printer, noRegistry, setRegistry)
				}
				_, err := g.Printer.Out.Write(slices.Concat(apis.documents(), apis.rest(documents)))
				return err
			}
			if !apis.only {
				if documents, err = withRegistry(c.Context(), g, open, apis.values); err != nil {
					return err
				}
			}
			return install(c.Context(), g, open, apis, documents, found, dns)
		},
	}
	c.Flags().StringArrayVarP(&files, "values", "f", nil, "YAML file with Helm values; repeatable")
	c.Flags().StringArrayVar(&set, "set", nil, "Helm value, KEY=VALUE; repeatable")
	c.Flags().StringVar(&gateway.kind, "gateway-type", "", "Service type of the east-west gateway: loadbalancer (default), nodeport or clusterip")
	c.Flags().StringSliceVar(&gateway.addresses, "gateway", nil, "HOST:PORT of the east-west gateway, as other clusters reach it; repeatable (default: from the Service)")
	c.Flags().BoolVar(&apis.only, "crds-only", false, "install only the CRDs, which may require a cluster administrator")
	c.Flags().BoolVar(&apis.skip, "skip-crds", false, "do not install or update the CRDs")
	c.Flags().BoolVar(&apis.only, "crds", false, "Linkerd's spelling of --crds-only")
	command.Must(c.Flags().MarkHidden("crds"))
	c.MarkFlagsMutuallyExclusive("crds-only", "skip-crds")
	c.MarkFlagsMutuallyExclusive("crds", "skip-crds")
	c.Flags().StringVar(&found.cluster, "cluster", "", "name of this cluster in the new federation")
	c.Flags().StringVar(&found.federation, "federation", "", "create a federation with this DNS name (at least two labels)")
	c.Flags().StringVar(&found.region, "region", "", command.RegionUsage)
	c.Flags().StringVar(&found.recovery, "recovery-file", "", "path to write the recovery file to (default: isthmus-recovery-FEDERATION.age)")
	dns.addFlag(c)
	g.ReadsIstio(c)
	acceptYes(c)
	return c
}

// acceptYes adds istioctl's flag to a command that asks for no confirmation.
func acceptYes(c *cobra.Command) {
	c.Flags().BoolP("skip-confirmation", "y", false, "accepted as in istioctl; the command asks for no confirmation")
	c.Flags().Bool("yes", false, "same as --skip-confirmation")
	command.Must(c.Flags().MarkHidden("yes"))
}

// gatewayFlags are short for values of the chart.
type gatewayFlags struct {
	kind      string
	addresses []string
}

// values are those of --set.
func (f gatewayFlags) values() (set []string, err error) {
	if f.kind != "" {
		kinds := []string{"LoadBalancer", "NodePort", "ClusterIP"}
		i := slices.IndexFunc(kinds, func(k string) bool { return strings.EqualFold(k, f.kind) })
		if i < 0 {
			return nil, exit.Usagef("--gateway-type %s: want loadbalancer, nodeport or clusterip", f.kind)
		}
		set = append(set, "gateway.type="+kinds[i])
	}
	for _, a := range f.addresses {
		if host, port, err := net.SplitHostPort(a); err != nil || host == "" || port == "" {
			return nil, exit.Usagef("--gateway %s: want HOST:PORT, for example west.example.com:15443", a)
		}
	}
	if len(f.addresses) > 0 {
		set = append(set, "gateway.addresses={"+strings.Join(f.addresses, ",")+"}")
	}
	return set, nil
}

// installTimeout is how long images may take to come and pods to start, where --timeout does not say.
const installTimeout = 5 * time.Minute

// manifestsOver adds files and set to values, and returns the manifests for them with the ConfigMap that stores them.
func manifestsOver(values map[string]any, files, set []string) ([]byte, error) {
	if err := chart.AddValues(values, files, set); err != nil {
		return nil, err
	}
	stored, err := valuesDocument(values)
	if err != nil {
		return nil, err
	}
	documents, err := chart.Render(chart.Options{Version: version.String(), Values: values})
	if err != nil {
		return nil, err
	}
	namespace := "---\napiVersion: v1\nkind: Namespace\nmetadata:\n  name: " + chart.Namespace + "\n  labels: {app.kubernetes.io/name: isthmus}\n" +
		"  annotations: {" + valuesMarker + ": " + valuesConfigMap + "}\n"
	return slices.Concat([]byte(namespace), stored, documents), nil
}

// definitions says whether those of APIs are made.
type definitions struct {
	only, skip bool
	values     map[string]any // the Helm values, which select the CRDs
}

func (d definitions) documents() []byte {
	if d.skip {
		return nil
	}
	return chart.CRDs(d.values)
}

// rest is what is made beside them.
func (d definitions) rest(documents []byte) []byte {
	if d.only {
		return nil
	}
	return documents
}

func install(ctx context.Context, g *command.Globals, open command.Opener, apis definitions, documents []byte, found founding, dns dnsMode) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	g.AnnounceCurrentContext()
	platform, err := open(g.Kubernetes)
	if err != nil {
		return err
	}
	doc := installedDoc{Objects: []installedObject{}}
	each := func(object, outcome string) { doc.Objects = append(doc.Objects, installedObject{object, outcome}) }
	if !apis.only {
		other, err := ownerOf(ctx, platform)
		if err := cmp.Or(err, other.refusal()); err != nil {
			return err
		}
		if err := admitUpgrade(ctx, g, platform, documents); err != nil {
			return err
		}
	}
	if err := prepared(ctx, g, platform, slices.Concat(apis.documents(), apis.rest(documents))); err != nil {
		return err
	}
	if err := dns.check(ctx, &g.Printer, platform); err != nil {
		return err
	}
	var istio istioComparison
	if !apis.only {
		istio = compareIstio(ctx, g, platform, found)
		if err := istio.admit(&g.Printer); err != nil {
			return err
		}
	}
	rejections, err := platform.InstallCRDs(ctx, apis.documents(), each)
	if err != nil {
		return err
	}
	if len(rejections) > 0 {
		warn(&g.Printer, fmt.Sprintf("the API server rejected %s: %v", terminal.Count(len(rejections), "optional CRD"), rejections[0]), "Isthmus works without them")
	}
	if err := dns.apply(ctx, platform, each); err != nil {
		return err
	}
	if apis.only {
		return g.Printer.Print(terminal.View{Doc: doc, Names: doc.names(), Text: func(p *terminal.Printer) { p.Printf("%s\n", doc.counted()) }})
	}
	if err := istio.createSettings(ctx, &g.Printer, each); err != nil {
		return err
	}
	if err := platform.Install(ctx, documents, each); err != nil {
		return err
	}
	progress := newRollout(platform, &g.Printer, documents)
	if err := enterFederation(ctx, g, progress, found, &doc); err != nil {
		return err
	}
	text := g.Printer.Format == terminal.Table || g.Printer.Format == terminal.Wide
	if text && doc.Passphrase != "" { // before the wait, which can take minutes
		doc.printRecovery(&g.Printer)
		doc.RecoveryFile, doc.Passphrase = "", ""
	}
	if err = finish(ctx, progress, each); err != nil && doc.Passphrase == "" {
		return err
	}
	if err == nil {
		dns.advise(ctx, &g.Printer, platform)
		doc.Proxies = stagesOf(ctx, platform, renderedControlPlane(documents))
	}
	return errors.Join(err, g.Printer.Print(doc.view())) // even after an error, for the passphrase
}

// finish waits for the workloads, deletes the objects that they replace, and warns of what would keep pods from using the mesh.
func finish(ctx context.Context, progress *rollout, each func(object, outcome string)) error {
	platform, documents := progress.platform, progress.documents
	if err := progress.await(ctx, installation.ControlPlane, installation.Workload); err != nil {
		return err
	}
	// Only now: until the control plane is replaced, it may inject pods that need an object such as the CNI plugin.
	if err := platform.Prune(ctx, documents, func(object string) { each(object, "deleted") }); err != nil {
		return err
	}
	failed := func(c health.Check) bool { return c.Status == health.Fail }
	injection := platform.TryInjection(ctx, "", false)
	if slices.ContainsFunc(injection, failed) && backoff.Sleep(ctx, webhookSettling) {
		injection = platform.TryInjection(ctx, "", false)
	}
	for _, c := range slices.Concat(platform.CheckEnvironment(ctx, documents), injection) {
		if c.Status != health.OK {
			warn(progress.printer, c.Message, c.Hint)
		}
	}
	return progress.awaitBalancers(ctx)
}

// webhookSettling is how long the API server may take to learn the webhook's new endpoints and certificate.
const webhookSettling = 2 * time.Second

// prepared fails where something stands in the way of an installation, and says what else is worth knowing.
func prepared(ctx context.Context, g *command.Globals, platform command.Platform, documents []byte) error {
	checks, err := platform.Prerequisites(ctx, documents)
	if err != nil {
		return err
	}
	for _, c := range checks {
		switch health.Status(c.GetStatus()) {
		case health.Fail:
			if c.GetId() == "injectors" && moveHasEnded(ctx, g, platform) {
				warn(&g.Printer, c.GetMessage(), "new pods with those labels get Istio's sidecar until you remove it; see isthmus migrate")
				continue
			}
			return hint.Wrap(hint.Code(fmt.Errorf("install: %s", c.GetMessage()), "checks_failed"), c.GetHint())
		case health.Warn:
			warn(&g.Printer, c.GetMessage(), c.GetHint())
		}
	}
	return nil
}

// initFederation makes the cluster the authority of a federation, unless it is already.
func initFederation(ctx context.Context, g *command.Globals, cp command.Client, f founding, doc *installedDoc) error {
	now, err := cp.Federation.Status(ctx, &adminpb.StatusRequest{})
	if err != nil {
		return err
	}
	doc.Cluster, doc.Federation, doc.Role = f.cluster, f.federation, "authority"
	if now.GetFederation() != "" {
		if now.GetFederation() == f.federation && now.GetCluster() == f.cluster {
			return nil
		}
		err := hint.Code(fmt.Errorf("this cluster is already member %s of federation %s", now.GetCluster(), now.GetFederation()), "member")
		return hint.Wrap(err, "omit --cluster and --federation, or leave the federation first: isthmus cluster leave")
	}
	made, err := cp.Federation.Init(ctx, &adminpb.InitRequest{Cluster: f.cluster, Federation: f.federation, Region: f.region})
	if err != nil {
		return err
	}
	doc.Passphrase = made.GetPassphrase()
	doc.saveRecoveryFile(ctx, &g.Printer, cp, f.recovery)
	return nil
}

// saveRecoveryFile only warns of a failure, because the passphrase must be shown all the same.
func (doc *installedDoc) saveRecoveryFile(ctx context.Context, p *terminal.Printer, cp command.Client, file string) {
	file = cmp.Or(file, "isthmus-recovery-"+doc.Federation+".age")
	if path, err := filepath.Abs(file); err == nil {
		file = path
	}
	backup, err := command.BackUp(ctx, p, cp, file)
	doc.Passphrase = cmp.Or(backup.GetPassphrase(), doc.Passphrase) // of a declared federation
	if err != nil {
		p.Progressf("cannot write the recovery file: %v; write it later with: isthmus trust authority backup --out FILE", err)
		return
	}
	doc.RecoveryFile = file
}

func (doc installedDoc) view() terminal.View {
	return terminal.View{Doc: doc, Names: doc.names(), Text: func(p *terminal.Printer) { doc.print(p) }}
}

func (doc installedDoc) names() []string {
	return terminal.Map(doc.Objects, func(o installedObject) string { return o.Object })
}

// counted says how many objects became what.
func (doc installedDoc) counted() string {
	count := map[string]int{}
	var kept []string
	for _, o := range doc.Objects {
		count[o.Outcome]++
		if o.Outcome == "kept" {
			kept = append(kept, o.Object)
		}
	}
	text := fmt.Sprintf("%d objects: %d created, %d configured, %d unchanged", len(doc.Objects), count["created"], count["configured"], count["unchanged"])
	for _, outcome := range []string{"deleted", "rejected"} {
		if n := count[outcome]; n > 0 {
			text += fmt.Sprintf(", %d %s", n, outcome)
		}
	}
	if len(kept) > 0 {
		text += fmt.Sprintf(", %d not managed by Isthmus and left unchanged (%s)", len(kept), hint.Several(kept, 2))
	}
	return text
}

func (doc installedDoc) print(p *terminal.Printer) {
	p.Printf("the control plane is ready; %s\n", doc.counted())
	doc.Proxies.print(p)
	if doc.Federation == "" {
		return
	}
	role := "a member"
	if doc.Role == "authority" {
		role = "the authority"
	}
	p.Printf("cluster %s is %s of federation %s\n", doc.Cluster, role, doc.Federation)
	doc.printRecovery(p)
	p.Progressf("to enable sidecar injection for new pods in a namespace: kubectl label namespace NAME isthmus.dev/inject=enabled")
}

func (doc installedDoc) printRecovery(p *terminal.Printer) {
	if doc.RecoveryFile != "" {
		p.Printf("recovery file: %s\n", doc.RecoveryFile)
	}
	if doc.Passphrase != "" {
		p.Printf("passphrase:    %s\n", doc.Passphrase)
		p.Progressf("the passphrase is not shown again; store it and the recovery file separately, off this machine")
	}
}
