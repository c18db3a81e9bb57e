// Package resource implements the commands for configuration resources of any kind: `isthmus apply`, `analyze`, `get`, `delete` and `diff`.
package resource

import (
	"context"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/mesh"
)

// Config provides what analyze needs to work without a control plane.
type Config struct {
	// Analyze finds what is wrong among objects that are checked without a control plane, and would be with others that are there.
	Analyze func(there, set []config.Object) []mesh.Finding
	// Objects reads what is configured in a cluster of Kubernetes, each object as a file; of all namespaces where none is named.
	Objects func(ctx context.Context, from cli.Kubernetes, namespace string) ([]config.File, error)
}

// Commands returns the top-level commands of this package.
func Commands(g *cli.Globals, offline Config) []*cobra.Command {
	return []*cobra.Command{newApply(g), newAnalyze(g, offline), newGet(g), newDelete(g), newDiff(g)}
}
