package manifest

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	appsv1 "k8s.io/api/apps/v1"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
)

// Command is `isthmus inject`.
func Command(g *cli.Globals) *cobra.Command {
	var file string
	var values, set []string
	c := &cobra.Command{
		Use:   "inject -f FILE",
		Short: "Add the sidecar to the pods in a manifest",
		Long: `Print a manifest with the sidecar added to each Pod, Deployment, StatefulSet, DaemonSet, ReplicaSet, Job and CronJob, including those
in a List. Other objects, and pods that already have a sidecar, are printed unchanged.

Use it to review or commit the injected manifest. The webhook injects the same sidecar automatically in namespaces labelled
isthmus.dev/inject=enabled.

The command does not contact a cluster. Pass the Helm values that you installed with, because they select the sidecar image.`,
		Example: "  isthmus inject -f app.yaml | kubectl apply -f -\n  kubectl get deployment web -o yaml | isthmus inject -f - --values values.yaml",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if file == "" {
				return exit.Usagef("-f FILE is required; use -f - for standard input")
			}
			documents, err := g.Read(file, config.MaxBytes)
			if err != nil {
				return err
			}
			if len(documents) > config.MaxBytes {
				return hint.Wrap(hint.Code(fmt.Errorf("%s has more than %d bytes", file, config.MaxBytes), "too_large"), "split the input into several files")
			}
			rendered, err := chart.Rendered(values, set)
			if err != nil {
				return err
			}
			sidecar, err := sidecarOf(rendered)
			if err != nil {
				return err
			}
			out, results, err := Inject(documents, sidecar)
			if err != nil {
				return hint.Wrap(hint.Code(fmt.Errorf("%s: %w", file, err), "invalid_file"), hint.Of(err))
			}
			for _, r := range results {
				if r.Left != "" {
					g.Printer.Progressf("%s is unchanged: %s", r.Object, r.Left)
				} else {
					g.Printer.Progressf("%s: sidecar injected", r.Object)
				}
			}
			if len(results) == 0 {
				g.Printer.Progressf("%s contains no pod or pod template", file)
			}
			_, err = g.Printer.Out.Write(out)
			return err
		},
	}
	c.Flags().StringVarP(&file, "filename", "f", "", "YAML or JSON manifest; - reads standard input")
	c.Flags().StringArrayVar(&values, "values", nil, "Helm values file, as for isthmus install -f; may be repeated")
	c.Flags().StringArrayVar(&set, "set", nil, "Helm value, as a.b=c; may be repeated")
	return c
}

// sidecarOf reads what the control plane among a chart's objects would put into pods.
func sidecarOf(rendered []byte) (inject.Config, error) {
	for _, document := range bytes.Split(rendered, []byte("\n---\n")) {
		var d appsv1.Deployment
		if yaml.Unmarshal(document, &d) != nil || d.Kind != "Deployment" {
			continue
		}
		out := inject.Config{ControlPlane: inject.ControlPlane}
		for _, c := range d.Spec.Template.Spec.Containers {
			for _, arg := range c.Args {
				if v, ok := strings.CutPrefix(arg, "--proxy-image="); ok {
					out.Image = v
				} else if v, ok := strings.CutPrefix(arg, "--proxy-pull-policy="); ok {
					out.PullPolicy = v
				}
			}
		}
		if out.Image != "" {
			return out, nil
		}
	}
	return inject.Config{}, errors.New("the rendered chart has no control plane Deployment with a sidecar image")
}
