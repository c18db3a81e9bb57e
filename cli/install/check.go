package install

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/machine"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh/health"
)

// checksDoc is what check prints with -o json.
type checksDoc struct {
	Checks       []command.Check `json:"checks"`
	*problemsDoc                 // nil with --pre
}

func newCheck(g *command.Globals, open command.Opener) *cobra.Command {
	var before, noCanary, strict bool
	var files, set []string
	c := &cobra.Command{
		Use:   "check",
		Short: "Check the health of the control plane and its dependencies",
		Long: `Checks the control plane, its proxies, its certificates and its connections to other clusters. The
exit code is 1 if a check fails or the control plane is unreachable.

It ends with the list of problems that the dashboard shows, and a verdict. The list has failing
calls, unreachable clusters, and the checks that warn or fail. Advice threatens no traffic, and is
not a problem. With --fail-on-problems, the exit code is also 1 unless the list is empty and current.

On Kubernetes it also makes a TLS handshake with every other member's gateways, and creates a pod as a
dry run in each injected namespace (the first 20, or the one that -n names). It briefly runs a canary
pod, whose request must pass through its sidecar, and one without a sidecar that resolves a
ServiceImport. What you may not do is reported as not tried.

With only namespace permissions, it lists the problems of those namespaces and checks nothing else.

On an enrolled machine where no cluster is selected, it checks the machine's enrollments and workloads.

--pre checks whether a Kubernetes cluster is ready for 'isthmus install' with the values of -f and
--set. It sends the CRDs and pods through admission control as dry runs, and changes nothing.

--at runs only the checks that have a history: state, federation, peers, services and proxies.`,
		Example: `  isthmus --context east check
  isthmus --context east check --no-canary
  isthmus --context east check --pre -f values.yaml`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case before && strict:
				return exit.Usagef("--fail-on-problems cannot be used with --pre")
			case before:
				return checkBefore(c.Context(), g, open, files, set)
			case len(files)+len(set) > 0:
				return exit.Usagef("-f and --set can be used only with --pre")
			case g.At.IsZero() && machine.HasStatus(g):
				status, err := machine.ReadStatus(c.Context(), g)
				if err != nil {
					return err
				}
				checks := reported(status.Checks())
				return printChecks(&g.Printer, checksDoc{checks, problemsOf(nil, checks)}, strict)
			}
			return check(c, g, open, !noCanary, strict)
		},
	}
	c.Flags().BoolVar(&before, "pre", false, "check a Kubernetes cluster before installation")
	c.Flags().StringArrayVarP(&files, "values", "f", nil, "with --pre: YAML file with Helm values; repeatable")
	c.Flags().StringArrayVar(&set, "set", nil, "with --pre: Helm value, KEY=VALUE; repeatable")
	c.Flags().BoolVar(&noCanary, "no-canary", false, "on Kubernetes, do not run a canary pod")
	c.Flags().BoolVar(&strict, "fail-on-problems", false, "exit with 1 if there is any problem, such as failing calls")
	g.ReadsIstio(c)
	return g.Dated(c)
}

// hostsWithoutControlPlane says what an unreachable control plane means for traffic.
var hostsWithoutControlPlane = command.Check{
	ID: "host-loads", Status: health.Warn, Message: "while the control plane is down, sidecars reach only the hosts that they have loaded or hold in reserve",
	Hint: "restore the control plane; a sidecar logs each failure as \"cannot load a host\"",
}

func check(c *cobra.Command, g *command.Globals, open command.Opener, canary, strict bool) error {
	doc := checksDoc{Checks: []command.Check{}}
	trials := g.InKubernetes() && g.At.IsZero()
	list, covered := &adminpb.ProblemList{Stale: true}, 0 // unless the control plane has a list, which covers its own checks
	err := command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
		response, err := cp.Mesh.Check(ctx, &adminpb.CheckRequest{Problems: true})
		doc.Checks = command.ChecksOf(response.GetChecks())
		if response.GetProblems() != nil {
			list, covered = response.GetProblems(), len(doc.Checks)
		}
		if !g.Scope().IsAll() { // a team's list omits the checks
			trials, covered = false, 0
			g.Printer.Progressf("not checked: the control plane, its certificates and its gateways; that needs permission to %s",
				scope.AdminPermissions)
		}
		if err == nil && trials {
			doc.Checks = append(doc.Checks, checkPeerGateways(ctx, cp, response)...)
		}
		return err
	})
	number, _, _ := exit.Of(err)
	if number == exit.Usage || err != nil && !g.Scope().IsAll() || number == exit.Interrupted || err != nil && !g.At.IsZero() {
		return err
	}
	if !g.At.IsZero() {
		g.Printer.Progressf("checks without history (registry, disk, certificates and others) are omitted with --at")
	}
	if err != nil {
		if hint.Of(err) == "" {
			err = hint.Wrap(err, command.Advice(number, c))
		}
		doc.Checks = append(doc.Checks, command.Check{ID: "control-plane", Status: health.Fail, Message: err.Error(), Hint: hint.Of(err)})
		if number == exit.Unreachable {
			doc.Checks = append(doc.Checks, hostsWithoutControlPlane)
		}
	}
	if trials {
		checks, err := checkKubernetes(c.Context(), g, open, doc.Checks, err == nil, canary)
		if err != nil {
			return err
		}
		doc.Checks = append(doc.Checks, reported(checks)...)
	}
	doc.problemsDoc = problemsOf(list, doc.Checks[covered:])
	return printChecks(&g.Printer, doc, strict)
}

// checkBefore checks what an installation with the given values would meet.
func checkBefore(ctx context.Context, g *command.Globals, open command.Opener, files, set []string) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	values := valuesFromEnv(g)
	documents, err := manifestsOver(values, files, set)
	if err != nil {
		return err
	}
	documents = slices.Concat(chart.CRDs(values), documents)
	platform, err := open(g.Kubernetes)
	if err != nil {
		return err
	}
	prerequisites, err := platform.Prerequisites(ctx, documents)
	if err != nil {
		return err
	}
	tried, err := platform.TryInstall(ctx, documents)
	if err != nil { // the prerequisites may name the cause, such as missing permissions
		tried = []health.Check{{ID: "dry-run", Status: health.Warn, Message: "cannot run the dry runs: " + err.Error(), Hint: hint.Of(err)}}
	}
	tried = append(tried, platform.CheckEnvironment(ctx, documents)...)
	tried = append(tried, compareIstio(ctx, g, platform, declaredIn(values)).checks()...)
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return printChecks(&g.Printer, checksDoc{Checks: append(command.ChecksOf(prerequisites), reported(tried)...)}, false)
}

func printChecks(p *terminal.Printer, doc checksDoc, strict bool) error {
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
	err := p.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
		command.PrintChecks(p, doc.Checks)
		if doc.problemsDoc != nil {
			doc.print(p)
		}
	}})
	if err == nil && failed == 0 && strict {
		return doc.failure()
	}
	if err != nil || failed == 0 {
		return err
	}
	return hint.Wrap(hint.Code(fmt.Errorf("%s failed", terminal.Count(failed, "check")), "checks_failed"), firstHint)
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

func newVersion(g *command.Globals) *cobra.Command {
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
			if !clientOnly && g.HasCluster() {
				if g.DefaultContext() != "" {
					g.Timeout = g.Patience(c, glance)
				}
				unreached = command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
					status, err := cp.Federation.Status(ctx, &adminpb.StatusRequest{})
					if err == nil {
						doc.ControlPlane = &controlPlaneDoc{status.GetVersion(), status.GetCluster()}
					}
					return err
				})
			}
			if unreached != nil && g.InKubernetes() && c.Context().Err() == nil { // Isthmus need not be installed there
				g.Printer.Progressf("the control plane's version is unknown: %v", unreached)
				unreached = nil
			}
			err := g.Printer.Print(terminal.View{Doc: doc, Names: []string{doc.Client.Version}, Text: func(p *terminal.Printer) { printVersion(p, doc) }})
			return errors.Join(unreached, err)
		},
	}
	c.Flags().BoolVar(&clientOnly, "client", false, "show only the CLI version; do not contact a control plane")
	return c
}

func printVersion(p *terminal.Printer, doc versionDoc) {
	p.Printf("client:        %s (%s, %s, for Envoy %s)\n", doc.Client.Version, doc.Client.Go, doc.Client.Platform, doc.Client.Envoy)
	if doc.ControlPlane == nil {
		return
	}
	p.Printf("control plane: %s\n", terminal.Clean(doc.ControlPlane.Version))
	if doc.ControlPlane.Version != doc.Client.Version {
		p.Progressf("isthmus: warning: the CLI and the control plane have different versions; use the CLI from the control plane's release")
	}
}
