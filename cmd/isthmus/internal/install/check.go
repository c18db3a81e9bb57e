package install

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/cmd/isthmus/internal/report"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/health"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/output"
	"isthmus.dev/isthmus/internal/version"
)

// checksDoc is what check prints with -o json.
type checksDoc struct {
	Checks []report.Check `json:"checks"`
}

func newCheck(g *cli.Globals, open client.Opener) *cobra.Command {
	var before bool
	c := &cobra.Command{
		Use:   "check",
		Short: "Check the health of the control plane and its dependencies",
		Long: `Checks the control plane, its proxies, its certificates and its connections to other clusters. The
exit code is 1 if a check fails or the control plane is unreachable.

--pre checks whether a Kubernetes cluster is ready for 'isthmus install', and changes nothing.

--at checks a time in the past. It runs only the checks for which the control plane stores history:
state, federation, peers, services and proxies.`,
		Example: `  isthmus --context east check
  isthmus --context east check --pre`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if before {
				return checkBefore(c.Context(), g, open)
			}
			doc := checksDoc{Checks: []report.Check{}}
			err := client.With(c.Context(), g, func(ctx context.Context, cp client.Client) error {
				response, err := cp.Mesh.Check(ctx, &admin.CheckRequest{})
				doc.Checks = report.ChecksOf(response.GetChecks())
				return err
			})
			number, _, _ := exit.Of(err)
			if number == exit.Usage || number == exit.Interrupted || err != nil && !g.At.IsZero() {
				return err
			}
			if !g.At.IsZero() {
				g.Printer.Progressf("checks without history (registry, disk, certificates and others) are omitted with --at")
			}
			if err != nil {
				if hint.Of(err) == "" {
					err = hint.Wrap(err, cli.Advice(number, c))
				}
				doc.Checks = append(doc.Checks, report.Check{ID: "control-plane", Status: health.Fail, Message: err.Error(), Hint: hint.Of(err)})
			}
			return printChecks(&g.Printer, doc)
		},
	}
	c.Flags().BoolVar(&before, "pre", false, "check a Kubernetes cluster before installation")
	return g.Dated(c)
}

// checkBefore checks what an installation with the chart's own values would meet.
func checkBefore(ctx context.Context, g *cli.Globals, open client.Opener) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	documents, err := manifests(nil, nil)
	if err != nil {
		return err
	}
	platform, err := open(g.Kubernetes)
	if err != nil {
		return err
	}
	checks, err := platform.Prerequisites(ctx, slices.Concat(definitions{}.documents(), documents))
	if err != nil {
		return err
	}
	return printChecks(&g.Printer, checksDoc{report.ChecksOf(checks)})
}

func printChecks(p *output.Printer, doc checksDoc) error {
	failed := 0
	var names []string
	var firstHint string
	for _, check := range doc.Checks {
		names = append(names, check.ID)
		if check.Status == health.Fail {
			failed++
			if firstHint == "" {
				firstHint = check.Hint
			}
		}
	}
	err := p.Print(output.View{Doc: doc, Names: names, Text: func(p *output.Printer) { report.PrintChecks(p, doc.Checks) }})
	if err != nil || failed == 0 {
		return err
	}
	return hint.Wrap(hint.Code(fmt.Errorf("%s failed", output.Count(failed, "check")), "checks_failed"), firstHint)
}

// versionDoc is what version prints with -o json.
type versionDoc struct {
	Client       version.Info     `json:"client"`
	ControlPlane *controlPlaneDoc `json:"controlPlane"` // null if none was reached or asked for
}

type controlPlaneDoc struct {
	Version string `json:"version"`
	Cluster string `json:"cluster"`
}

func newVersion(g *cli.Globals) *cobra.Command {
	var clientOnly bool
	c := &cobra.Command{
		Use:   "version",
		Short: "Show the CLI and control plane versions",
		Example: `  isthmus --context east version
  isthmus version --client`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			doc := versionDoc{Client: version.Get()}
			var unreached error // the client's part is printed all the same
			if _, nowhere := g.AdminSocket(); !clientOnly && hint.CodeOf(nowhere) != exit.CodeUsage {
				unreached = client.With(c.Context(), g, func(ctx context.Context, cp client.Client) error {
					status, err := cp.Federation.Status(ctx, &admin.StatusRequest{})
					if err == nil {
						doc.ControlPlane = &controlPlaneDoc{status.GetVersion(), status.GetCluster()}
					}
					return err
				})
			}
			err := g.Printer.Print(output.View{Doc: doc, Names: []string{doc.Client.Version}, Text: func(p *output.Printer) { printVersion(p, doc) }})
			return errors.Join(unreached, err)
		},
	}
	c.Flags().BoolVar(&clientOnly, "client", false, "show only the CLI version; do not contact a control plane")
	return c
}

func printVersion(p *output.Printer, doc versionDoc) {
	p.Printf("client:        %s (%s, %s, for Envoy %s)\n", doc.Client.Version, doc.Client.Go, doc.Client.Platform, doc.Client.Envoy)
	if doc.ControlPlane == nil {
		return
	}
	p.Printf("control plane: %s\n", output.Clean(doc.ControlPlane.Version))
	if doc.ControlPlane.Version != doc.Client.Version {
		p.Progressf("isthmus: warning: the CLI and the control plane have different versions; use the CLI from the control plane's release")
	}
}
