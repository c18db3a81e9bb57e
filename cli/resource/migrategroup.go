package resource

import (
	"context"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
)

func validateContexts(g *command.Globals, contexts []string, hasFiles bool) error {
	switch own := g.Kubernetes.Context; {
	case hasFiles, g.Cluster+g.Admin+g.Credential != "":
		return exit.Usagef("--contexts cannot be combined with files, --cluster, --admin or --credential")
	case len(contexts) < 2, len(contexts) > migrate.MaxClusters, slices.Contains(contexts, ""):
		return hint.Wrap(exit.Usagef("--contexts needs 2 to %d names", migrate.MaxClusters), "for one cluster, use --context")
	case own == "" && g.Printer.Format == terminal.YAML:
		return hint.Wrap(exit.Usagef("-o yaml prints the MeshSettings of one cluster"), "select it with --context")
	case own != "" && !slices.Contains(contexts, own):
		return exit.Usagef("--contexts lacks the --context %q", own)
	}
	for i, name := range contexts {
		if slices.Contains(contexts[:i], name) {
			return exit.Usagef("--contexts names %q twice", name)
		}
	}
	return nil
}

// migrateGroup plans the clusters of one Istio mesh.
func migrateGroup(ctx context.Context, g *command.Globals, offline Config, contexts []string, domain mesh.ClusterDomain) error {
	var inputs []migrate.Input
	for _, name := range contexts {
		one := *g
		one.Kubernetes.Context = name
		in, err := clusterToMigrate(ctx, &one, offline, domain)
		if err != nil {
			return fmt.Errorf("read context %q: %w", name, err)
		}
		in.Now = time.Now()
		inputs = append(inputs, in)
	}
	plan := migrate.NewGroup(inputs)
	if g.Printer.Format == terminal.YAML {
		return printSettings(&g.Printer, plan.Clusters[slices.Index(contexts, g.Kubernetes.Context)].Plan)
	}
	blockers := 0
	for _, c := range plan.Clusters {
		blockers += c.BlockerCount()
	}
	err := g.Printer.Print(terminal.View{Doc: plan, Names: contexts, Text: func(p *terminal.Printer) { printGroupText(p, plan) }})
	if err == nil && blockers > 0 {
		return command.Refusal(terminal.Count(blockers, "blocker") + " found")
	}
	return err
}
