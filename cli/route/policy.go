package route

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh"
)

// newPolicy keeps the spelling `policy suggest` of `authz suggest`.
func newPolicy(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "policy", Short: "Suggest authorization policies", Hidden: true}
	c.AddCommand(newPolicySuggest(g))
	return c
}

func newPolicySuggest(g *command.Globals) *cobra.Command {
	var window time.Duration
	var anyCluster bool
	c := &cobra.Command{
		Use:   "suggest SERVICE",
		Short: "Print an AuthorizationPolicy that allows only a service's observed clients",
		Long: `Prints an AuthorizationPolicy that allows the clients which a service has served, from any cluster, on
the ports that they used. Run it on a cluster that runs the service. Nothing is applied.

The policy is a dry run until you remove its annotation istio.io/dry-run. Comments name the period
that it covers, the clients that it omits, and any data that is hidden or incomplete. It never allows
a plaintext client or a client that is denied.`,
		Example: `  isthmus --context west authz suggest reviews -n shop
  isthmus --context west authz suggest reviews -n shop --window 10m | kubectl --context west apply -f -`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if !mesh.IsLabel(args[0]) || g.AllNamespaces {
				return exit.Usagef("specify one service by its name, and its namespace with -n")
			}
			if window < time.Second {
				return exit.Usagef("invalid --window %v: must be at least 1s", window)
			}
			access, err := serviceAccess(c.Context(), g, &adminrpc.ServiceAccessRequest{
				Namespace: g.NamespaceOrDefault(), Name: args[0], WindowMs: window.Milliseconds(), AnyCluster: anyCluster,
			})
			if err != nil {
				return err
			}
			return printSuggestion(&g.Printer, access)
		},
	}
	c.Flags().DurationVar(&window, "window", time.Hour, "time window of the observed traffic, ending now")
	c.Flags().BoolVar(&anyCluster, "any-cluster", false, "allow each client's service account in every cluster, not only where it was seen")
	return c
}

func serviceAccess(ctx context.Context, g *command.Globals, r *adminrpc.ServiceAccessRequest) (*adminrpc.ServiceAccessResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	conn, err := g.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // the response is complete
	access, err := adminrpc.NewInspectionClient(conn).ServiceAccess(ctx, r)
	switch {
	case err != nil:
		return nil, err
	case access.GetPolicyYaml() == "":
		err = hint.Code(fmt.Errorf("cannot suggest a policy for %s/%s in this cluster", r.GetNamespace(), r.GetName()), "no_suggestion")
		if notes := access.GetNotes(); len(notes) > 0 {
			err = hint.Wrap(err, notes[0].GetText())
		}
		return nil, err
	}
	return access, nil
}

// printSuggestion prints the policy in every format. Gaps also go to stderr, because the policy is often piped to kubectl. JSON has no
// comments, so all its notes do.
func printSuggestion(p *terminal.Printer, access *adminrpc.ServiceAccessResponse) error {
	if p.Format != terminal.JSON && p.Format != terminal.Name {
		p.Printf("%s", access.GetPolicyYaml())
		for _, n := range access.GetNotes() {
			if n.GetGap() {
				p.Progressf("warning: %s", terminal.Clean(n.GetText()))
			}
		}
		return nil
	}
	var policy map[string]any
	if err := yamlstream.Unmarshal([]byte(access.GetPolicyYaml()), &policy); err != nil {
		return fmt.Errorf("decode the suggested policy: %w", err)
	}
	for _, n := range access.GetNotes() {
		p.Progressf("note: %s", terminal.Clean(n.GetText()))
	}
	metadata, _ := policy["metadata"].(map[string]any)
	return p.Print(terminal.View{Doc: policy, Names: []string{fmt.Sprint(metadata["name"])}})
}
