package install

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

func newUninstall(g *command.Globals, open command.Opener) *cobra.Command {
	var purge, yes bool
	c := &cobra.Command{
		Use:   "uninstall [--context NAME]",
		Short: "Remove Isthmus from a Kubernetes cluster",
		Long: `Deletes the resources that 'isthmus install' created. It keeps the CRDs, your custom resources and
the Secrets with the keys and federation state, so the cluster is still a member after a
reinstall.

The command removes what --dns patch added to CoreDNS. It keeps the ServiceImports and their derived
Services, but these are no longer updated and no longer lead to other clusters.

--purge also deletes the keys, the federation state, the ServiceImports that Isthmus wrote with their
derived Services, and unused CRDs that 'isthmus install' created.
Run 'isthmus cluster leave' before you purge. On the authority cluster, first run
'isthmus trust authority transfer', or the federation is left without an authority.

Pods keep their sidecars until they restart. Such a sidecar gets no updates: its requests fail as
soon as a server's pod is replaced, and at the latest when its certificate expires. The command lists
these pods with the commands that restart them, and the machines that still have workloads in the
mesh. On a terminal it asks before it continues.`,
		Example: "  isthmus uninstall --context west",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			g.Timeout = g.Patience(c, installTimeout)
			return uninstall(c.Context(), g, open, purge, yes)
		},
	}
	c.Flags().BoolVar(&purge, "purge", false, "also delete the cluster's keys and federation state")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	return c
}

// uninstalledDoc is what uninstall prints with -o json.
type uninstalledDoc struct {
	Deleted  []string              `json:"deleted"`
	Purged   bool                  `json:"purged"`
	Sidecars installation.Restarts `json:"sidecars"`
	Machines []string              `json:"machines,omitempty"`
}

// listedSidecars is the number of pods that the text output names.
const listedSidecars = 20

func uninstall(ctx context.Context, g *command.Globals, open command.Opener, purge, yes bool) error {
	g.AnnounceCurrentContext()
	platform, err := open(g.Kubernetes)
	if err != nil {
		return err
	}
	doc := uninstalledDoc{Deleted: []string{}, Purged: purge, Sidecars: announceSidecars(ctx, g, platform)}
	doc.Machines = announceMachines(ctx, g, platform)
	announceUninjected(ctx, g, platform)
	if question := confirmation(purge, len(doc.Sidecars.Pods)+len(doc.Machines) > 0, terminal.IsTerminal(g.In)); question != "" && !yes {
		if err := g.Confirm(ctx, question); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	other, err := ownerOf(ctx, platform)
	if err != nil {
		return err
	}
	documents, err := installedManifests(ctx, platform)
	if err != nil {
		return err
	}
	each := func(object string) { doc.Deleted = append(doc.Deleted, object) }
	if left, err := platform.UnpatchDNS(ctx, each); err != nil { // first: CoreDNS watches a CRD that --purge may delete
		return err
	} else if left != nil {
		warn(&g.Printer, left.Error(), hint.Of(left))
	}
	err = platform.Uninstall(ctx, documents, each)
	if err == nil && purge {
		err = platform.Purge(ctx, each)
	}
	if err != nil {
		return err
	}
	if other.tool != "" {
		warn(&g.Printer, other.tool+" applied this installation, and may apply it again", "remove Isthmus from that tool's source too")
	}
	if other.flux != "" {
		warn(&g.Printer, "Flux manages this installation, and will install it again", "delete HelmRelease "+other.flux+" from its source")
	} else if release := other.release; release != "" && !purge { // the release's record is in the namespace, which --purge deletes
		warn(&g.Printer, "Helm still lists release "+release, "run helm uninstall "+release+" -n "+chart.Namespace)
	}
	return g.Printer.Print(terminal.View{Doc: doc, Names: doc.Deleted, Text: func(p *terminal.Printer) {
		p.Printf("%s deleted\n", terminal.Count(len(doc.Deleted), "object"))
		if len(doc.Sidecars.Pods) > 0 {
			p.Printf("restart these pods now to remove their sidecars: %s\n%s\n", hint.Several(doc.Sidecars.Pods, listedSidecars), restartSteps(doc.Sidecars))
		}
	}})
}

// confirmation returns the question to ask before uninstalling, or "". Scripts without a terminal get only the warning about sidecars.
func confirmation(purge, sidecars, terminal bool) string {
	switch {
	case purge:
		return "permanently delete the cluster's keys?"
	case sidecars && terminal:
		return "uninstall although these workloads still have sidecars?"
	}
	return ""
}

// announceSidecars warns of the pods that have sidecars, and returns them. An error is only a warning, so that the permission to list
// all pods is not needed to uninstall.
func announceSidecars(ctx context.Context, g *command.Globals, platform command.Platform) installation.Restarts {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	pods, err := platform.Sidecars(ctx)
	if err != nil {
		warn(&g.Printer, "cannot tell which pods have sidecars: "+err.Error(), "restart all injected pods after uninstalling")
	}
	r := installation.RestartsOf(pods)
	if len(pods) > 0 {
		g.Printer.Progressf("warning: sidecars stop working without a control plane, and remain in %s: %s\nafter uninstalling, restart them:\n%s",
			terminal.Count(len(pods), "pod"), hint.Several(r.Pods, listedSidecars), restartSteps(r))
	}
	return installation.Restarts{Pods: terminal.OrEmpty(r.Pods), Commands: terminal.OrEmpty(r.Commands), Manual: terminal.OrEmpty(r.Manual)}
}

// announceMachines warns of the machines whose workloads are registered, and returns them.
func announceMachines(ctx context.Context, g *command.Globals, platform command.Platform) []string {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	const fix = "run isthmus machine leave on each of them first"
	machines, err := platform.Machines(ctx)
	if err != nil {
		warn(&g.Printer, "cannot tell which machines are in the mesh: "+err.Error(), fix)
	} else if len(machines) > 0 {
		warn(&g.Printer, "sidecars stop working without a control plane, and remain on "+terminal.Count(len(machines), "machine")+": "+hint.Several(machines, listedSidecars), fix)
	}
	return machines
}

func restartSteps(r installation.Restarts) string {
	steps := slices.Clone(r.Commands)
	if len(r.Manual) > 0 {
		steps = append(steps, "recreate these pods, which kubectl cannot restart: "+hint.Several(r.Manual, listedSidecars))
	}
	return "  " + terminal.Clean(strings.Join(steps, "\n  "))
}

// installedManifests renders the chart with the stored values and with the defaults. That covers objects which the inventory lacks,
// because an earlier release or kubectl applied them.
func installedManifests(ctx context.Context, platform command.Platform) ([]byte, error) {
	documents, err := manifestsOver(map[string]any{}, nil, nil)
	if err != nil {
		return nil, err
	}
	// Values that cannot be read or rendered must not prevent an uninstall.
	if values, found, _ := storedValues(ctx, platform); found {
		installed, _ := manifestsOver(values, nil, nil)
		documents = append(documents, installed...)
	}
	return documents, nil
}
