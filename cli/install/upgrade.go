package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/internal/yamlstream"
)

// install and upgrade store the user's Helm values under this key of this ConfigMap.
const valuesConfigMap, valuesKey = "isthmus-values", "values.yaml"

// valuesMarker is an annotation of the namespace.
//
// until: 10, because the CLI of 0.8.0 ignores the stored values without it
const valuesMarker = "isthmus.dev/stored-values"

const giveValuesAgain = "give all your values again: isthmus upgrade --reset-values -f FILE"

// valuesDocument returns the ConfigMap that stores values.
func valuesDocument(values map[string]any) ([]byte, error) {
	text, err := yaml.Marshal(values)
	if err != nil {
		return nil, fmt.Errorf("encode the Helm values: %w", err)
	}
	document, err := yaml.Marshal(map[string]any{
		"apiVersion": "v1", "kind": "ConfigMap", "data": map[string]string{valuesKey: string(text)},
		"metadata": map[string]any{"name": valuesConfigMap, "namespace": chart.Namespace, "labels": map[string]string{"app.kubernetes.io/name": "isthmus"}},
	})
	return slices.Concat([]byte("---\n"), document), err
}

func newUpgrade(g *command.Globals, open command.Opener) *cobra.Command {
	var flags upgradeFlags
	var dryRun bool
	var dns dnsMode
	c := &cobra.Command{
		Use:   "upgrade [--context NAME]",
		Short: "Upgrade Isthmus in a Kubernetes cluster to this CLI's version",
		Long: `Applies this CLI's Helm chart and CRDs with the values of the last install or upgrade, and waits
until every workload has rolled out. Objects that the chart no longer renders are deleted. -f and
--set override only the values that they name. -o yaml prints the manifests and applies nothing.

--dry-run lists the changelog entries since the installed version, with the objects to check, and
omits those that the cluster's objects rule out. If the CLI installed Isthmus, it also checks the
values and prerequisites. It sees only existing pods, not workloads that are scaled to zero.

The command stops if the cluster runs a release before the previous one, has proxies or pins of such
a release, or relies on a weaker security default. --dry-run checks that for every installation.
If Helm, Flux or Argo CD installed Isthmus, upgrade with that tool.

If you set image.tag in an earlier install or upgrade, pass the new tag with --set image.tag=TAG.
Pods keep their old sidecar until they restart. The command lists those pods, and the namespaces that
proxy.tags pins to another proxy image.

` + dnsHelp,
		Example: "  isthmus upgrade --context east --dry-run\n  isthmus upgrade --context east --set image.tag=2",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			g.Timeout = g.Patience(c, installTimeout)
			if err := dns.validate(g.Printer.Format); err != nil {
				return err
			}
			if dryRun && g.Printer.Format != terminal.YAML {
				return previewUpgrade(c.Context(), g, open, flags, dns)
			}
			plan, err := flags.plan(c.Context(), g, open)
			if err != nil {
				return err
			}
			if g.Printer.Format == terminal.YAML {
				_, err := g.Printer.Out.Write(plan.manifests())
				return err
			}
			return install(c.Context(), g, open, plan.apis, plan.documents, plan.found, dns)
		},
	}
	c.Flags().StringArrayVarP(&flags.files, "values", "f", nil, "YAML file with Helm values; repeatable")
	c.Flags().StringArrayVar(&flags.set, "set", nil, "Helm value, KEY=VALUE; repeatable")
	c.Flags().BoolVar(&flags.reset, "reset-values", false, "start from the chart's defaults instead of the installed values")
	c.Flags().BoolVar(&flags.skipCRDs, "skip-crds", false, "do not update the CRDs")
	command.DryRunFlag(c, &dryRun, "list the changes that concern this cluster; apply nothing")
	dns.addFlag(c)
	g.ReadsIstio(c)
	acceptYes(c)
	return c
}

// upgradeFlags are the flags that determine the manifests.
type upgradeFlags struct {
	files, set      []string
	reset, skipCRDs bool
}

// upgradePlan is what an upgrade applies.
type upgradePlan struct {
	apis      definitions
	documents []byte
	found     founding
}

func (p upgradePlan) manifests() []byte { return slices.Concat(p.apis.documents(), p.documents) }

// plan renders the chart with the installed values and the flags. It changes nothing.
func (f upgradeFlags) plan(ctx context.Context, g *command.Globals, open command.Opener) (plan upgradePlan, err error) {
	values := map[string]any{}
	if !f.reset {
		if values, err = valuesToUpgrade(ctx, g, open); err != nil {
			return plan, err
		}
	}
	tag, declared := imageTag(values), declaredIn(values)
	plan.apis = definitions{skip: f.skipCRDs, values: values}
	if plan.documents, err = manifestsOver(values, f.files, f.set); err != nil {
		return plan, err
	}
	if tag != "" && tag == imageTag(values) {
		g.Printer.Progressf("image.tag stays %s; to run other images, add --set image.tag=TAG", terminal.Clean(tag))
	}
	if declaredIn(values) != declared { // an unchanged declaration may be one that the cluster has left since
		plan.found = declaredIn(values)
	}
	return plan, nil
}

// valuesToUpgrade returns the values of the running installation.
func valuesToUpgrade(ctx context.Context, g *command.Globals, open command.Opener) (map[string]any, error) {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	platform, err := open(g.Kubernetes)
	if err != nil {
		return nil, err
	}
	if _, err := installedRelease(ctx, platform); err != nil {
		return nil, err
	}
	other, err := ownerOf(ctx, platform)
	if g.Printer.Format == terminal.YAML {
		other.tool = "" // it may be applying this very output
	}
	if err := cmp.Or(err, other.refusal()); err != nil {
		return nil, err
	}
	values, err := installedValues(ctx, platform)
	if err != nil {
		return nil, err
	}
	return values, upgradeRegistry(ctx, g, platform, values, version.Registry())
}

// installedValues returns the stored values.
func installedValues(ctx context.Context, platform command.Platform) (map[string]any, error) {
	values, stored, err := storedValues(ctx, platform)
	if err != nil {
		return nil, err
	}
	if !stored {
		err := hint.Code(errors.New("the installed values are unknown: ConfigMap "+chart.Namespace+"/"+valuesConfigMap+" does not have them"), "values_unknown")
		return nil, hint.Wrap(err, giveValuesAgain)
	}
	return values, nil
}

// storedValues reads the values that an install or upgrade stored. The map is empty, but not nil, if there are none.
func storedValues(ctx context.Context, platform command.Platform) (values map[string]any, found bool, err error) {
	data, err := platform.ConfigMap(ctx, chart.Namespace, valuesConfigMap)
	if err != nil {
		return nil, false, err
	}
	text, found := data[valuesKey]
	var stored map[string]any
	root, err := new(yamlstream.Reader).Node(yamlstream.Document{Text: []byte(text)})
	if err == nil {
		err = root.Decode(&stored) // unlike Unmarshal, this keeps integers
	}
	if err != nil {
		return nil, false, hint.Wrap(hint.Code(fmt.Errorf("read ConfigMap %s/%s: %w", chart.Namespace, valuesConfigMap, err), "values_unknown"), giveValuesAgain)
	}
	values = map[string]any{}
	chart.Merge(values, stored)
	return values, found, nil
}

// imageTag returns the value image.tag; empty if it is not set.
func imageTag(values map[string]any) string {
	image, _ := values["image"].(map[string]any)
	if image["tag"] == nil {
		return ""
	}
	return fmt.Sprint(image["tag"])
}
