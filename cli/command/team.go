package command

import (
	"context"
	"net"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Teams is a Platform that reaches the admin API for a user who has only namespace permissions.
type Teams interface {
	// KnownNamespaces returns the namespaces that the kubeconfig names for this cluster, and those that the user may list.
	KnownNamespaces(context.Context) []string
	// TeamNamespaces returns those of the candidates that the user may see.
	TeamNamespaces(ctx context.Context, candidates []string) ([]string, error)
	// DialTeam connects to the admin API, which then reveals only these namespaces.
	DialTeam(ctx context.Context, namespaces []string) (net.Conn, error)
}

// Scope returns the namespaces to which the control plane limits the user. It is known after [Globals.Connect].
func (g *Globals) Scope() scope.Scope {
	if g.team.IsEmpty() {
		return scope.All()
	}
	return g.team
}

// A team cannot ask Kubernetes for its namespaces, so the CLI tries those that a command mentions. A wrong guess costs two requests.
const maxMentioned = 20

var (
	wordPattern      = regexp.MustCompile(`([a-z0-9][-a-z0-9]*)`)
	namespacePattern = regexp.MustCompile(`\bnamespace"?:\s*["']?([a-z0-9][-a-z0-9]*)`)
)

// mention records the names that a pattern captures.
func (g *Globals) mention(pattern *regexp.Regexp, text []byte) {
	for _, match := range pattern.FindAllSubmatch(text, -1) {
		if name := string(match[1]); len(g.mentioned) < maxMentioned && mesh.IsLabel(name) && !slices.Contains(g.mentioned, name) {
			g.mentioned = append(g.mentioned, name)
		}
	}
}

// mentionArguments omits the other flags, whose values may be secret.
func (g *Globals) mentionArguments(c *cobra.Command, args []string) {
	g.mention(wordPattern, []byte(strings.Join(args, " ")))
	c.Flags().Visit(func(f *pflag.Flag) {
		if f.Name == "from" || f.Name == "to" || f.Name == "if" {
			g.mention(wordPattern, []byte(f.Value.String()))
		}
	})
}

// asTeam returns the dial function of a user whom the API server has denied the unrestricted admin API.
func (g *Globals) asTeam(ctx context.Context, teams Teams, denied error) (func(context.Context) (net.Conn, error), error) {
	if g.team.IsEmpty() {
		namespaces, err := g.findNamespaces(ctx, teams)
		if err != nil {
			return nil, err
		}
		g.team = scope.Of(namespaces...)
		if g.team.IsEmpty() {
			return nil, hint.Wrap(denied, "if your permissions cover one namespace, select it with -n; "+
				"commands for the whole cluster need permission to "+scope.AdminPermissions)
		}
		if g.Namespace == "" {
			g.Printer.Progressf("your permissions limit this command to namespace %s", strings.Join(g.team.Namespaces(), ", "))
		}
	}
	return func(ctx context.Context) (net.Conn, error) { return teams.DialTeam(ctx, g.team.Namespaces()) }, nil
}

func (g *Globals) findNamespaces(ctx context.Context, teams Teams) ([]string, error) {
	for _, text := range g.inputs {
		g.mention(namespacePattern, text)
	}
	found, err := teams.TeamNamespaces(ctx, g.mentioned)
	switch {
	case err != nil:
		return nil, err
	case mesh.IsLabel(g.Namespace): // if the user lacks access to it, dialing names the permission
		return append(found, g.Namespace), nil
	case len(found) == 0 || g.AllNamespaces:
		return teams.TeamNamespaces(ctx, append(found, teams.KnownNamespaces(ctx)...))
	}
	return found, nil
}
