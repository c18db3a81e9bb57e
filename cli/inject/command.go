package inject

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	appsv1 "k8s.io/api/apps/v1"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// Command is `isthmus inject`.
func Command(g *command.Globals) *cobra.Command {
	var selected command.Files
	var values, set []string
	c := &cobra.Command{
		Use:   "inject (FILE... | -)",
		Short: "Add the sidecar to the pods in a manifest",
		Long: `Print a manifest with the sidecar added to each Pod, Deployment, StatefulSet, DaemonSet, ReplicaSet, Job and CronJob, including those
in a List. Other objects, and pods with another mesh's proxy, are printed unchanged. No pod gets a second sidecar.
Istio annotations that have no effect produce a warning on standard error.

Use it to review or commit the injected manifest. The webhook injects the same sidecar automatically in namespaces labelled
isthmus.dev/inject=enabled.

The sidecar's image and settings come from the control plane in the Kubernetes cluster. With --values or --set they come from
those Helm values, and the command contacts no cluster, so the result is not for an IPv6 cluster.`,
		Example: "  kubectl get deploy -o yaml | isthmus inject - | kubectl apply -f -\n  isthmus inject -f app.yaml --values values.yaml",
		RunE: func(c *cobra.Command, args []string) error {
			if len(selected.Paths)+len(args) == 0 {
				return exit.Usagef("a file is required; use - for standard input")
			}
			files, err := selected.Read(c, g, args, config.MaxInputBytes)
			if err != nil {
				return err
			}
			rendered, primary, err := controlPlaneManifest(c.Context(), g, values, set)
			if err != nil {
				return err
			}
			sidecar, err := sidecarOf(rendered)
			if err != nil {
				return err
			}
			sidecar.IPStack = ipstack.Of(primary, sidecar.IPStack.HasIPv6())
			if strings.HasPrefix(sidecar.Image, "isthmus.dev/") {
				g.Printer.Progressf("warning: the image %s is not published; set image.registry", sidecar.Image)
			}
			decide := func(r inject.Request) (inject.Decision, error) {
				r.Namespace.Name = cmp.Or(r.Namespace.Name, g.Namespace)
				return sidecar.Decide(r)
			}
			return editFiles(&g.Printer, files, decide, "sidecar injected")
		},
	}
	selected.AddFlags(c)
	c.Flags().StringArrayVar(&values, "values", nil, "Helm values file, as for isthmus install -f; may be repeated")
	c.Flags().StringArrayVar(&set, "set", nil, "Helm value, as a.b=c; may be repeated")
	return command.Interruptible(c)
}

// editFiles prints the edited files as one stream. It prints no manifest if any file has an error.
func editFiles(p *terminal.Printer, files []command.File, edit editor, outcome string) error {
	var all []byte
	for _, f := range files {
		out, results, err := editAll(f.Data, edit)
		if err != nil {
			return hint.Wrap(hint.Code(fmt.Errorf("%s: %w", f.Name, err), "invalid_file"), hint.Of(err))
		}
		for _, r := range results {
			if r.Left != "" {
				p.Progressf("%s is unchanged: %s", r.Object, r.Left)
			} else {
				p.Progressf("%s: %s", r.Object, outcome)
			}
			for warning := range strings.Lines(r.Warnings) {
				p.Progressf("warning: %s: %s", r.Object, strings.TrimSpace(warning))
			}
		}
		if len(results) == 0 {
			p.Progressf("%s contains no pod or pod template", f.Name)
		}
		all = appendDocument(all, out)
	}
	_, err := p.Out.Write(all)
	return err
}

// sidecarOf reads what the control plane among a chart's objects would put into pods.
func sidecarOf(rendered []byte) (inject.Config, error) {
	for _, document := range bytes.Split(rendered, []byte("\n---\n")) {
		var d appsv1.Deployment
		if yamlstream.Unmarshal(document, &d) != nil || d.Kind != "Deployment" {
			continue
		}
		out := inject.Config{ControlPlane: inject.ControlPlane}
		for _, c := range d.Spec.Template.Spec.Containers {
			for _, arg := range c.Args {
				if v, ok := strings.CutPrefix(arg, "--proxy-image="); ok {
					out.Image = v
				} else if v, ok := strings.CutPrefix(arg, "--proxy-pull-policy="); ok {
					out.PullPolicy = v
				} else if v, ok := strings.CutPrefix(arg, "--proxy-drain="); ok {
					out.Drain = v
				} else if arg == "--dual-stack" {
					out.IPStack = ipstack.Dual
				} else if v, ok := strings.CutPrefix(arg, "--injection="); ok {
					if err := out.ReadSettings(v); err != nil {
						return inject.Config{}, hint.Code(err, exit.CodeUsage)
					}
				}
			}
		}
		if out.Image != "" {
			return out, nil
		}
	}
	return inject.Config{}, errors.New("the rendered chart has no control plane Deployment with a sidecar image")
}
