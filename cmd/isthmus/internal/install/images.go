package install

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/cmd/isthmus/internal/jsontree"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	// placeholderRegistry is the chart's default. It serves no images.
	placeholderRegistry = "isthmus.dev"
	noRegistry          = "no image registry is set, and Isthmus publishes no images"
	setRegistry         = "push the images with 'make push REGISTRY=R TAG=T'; then add --set image.registry=R,image.tag=T, " +
		"or export ISTHMUS_REGISTRY=R ISTHMUS_TAG=T"
	// glance limits a request that a command can do without.
	glance = 5 * time.Second
)

// valuesFromEnv returns the Helm values that the environment sets. Files and --set override them.
func valuesFromEnv(g *cli.Globals) map[string]any {
	image := map[string]any{}
	for key, variable := range map[string]string{"registry": "ISTHMUS_REGISTRY", "tag": "ISTHMUS_TAG"} {
		if value := g.Env(variable); value != "" {
			image[key] = value
		}
	}
	if len(image) == 0 {
		return map[string]any{}
	}
	return map[string]any{"image": image}
}

func hasRegistry(values map[string]any) bool { return jsontree.Text(values, "image", "registry") != "" }

// requireRegistry fails if values name no registry, unless the cluster has images that were loaded under the default name.
func requireRegistry(ctx context.Context, g *cli.Globals, open client.Opener, values map[string]any) error {
	if hasRegistry(values) || jsontree.Text(values, "image", "pullPolicy") == "Never" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, glance)
	defer cancel()
	var deployment map[string]any
	platform, err := open(g.Kubernetes)
	if err == nil {
		deployment, err = platform.Object(ctx, "apps/v1", "Deployment", chart.Namespace, "isthmus-controlplane")
	}
	for _, container := range jsontree.List(deployment, "spec", "template", "spec", "containers") {
		if strings.HasPrefix(jsontree.Text(container, "image"), placeholderRegistry+"/") {
			return nil
		}
	}
	if err != nil { // the error keeps its code, and the user learns of both problems at once
		return hint.Wrap(fmt.Errorf("%s; also: %w", noRegistry, err), strings.TrimSuffix(setRegistry+"; also: "+hint.Of(err), "; also: "))
	}
	if preloaded(ctx, platform) {
		return nil
	}
	return hint.Wrap(hint.Code(errors.New(noRegistry), exit.CodeUsage), setRegistry)
}

// preloaded reports whether a node has the control plane's image under the default name. Nodes that cannot be read do not count.
func preloaded(ctx context.Context, platform client.Platform) (found bool) {
	_ = platform.List(ctx, "nodes", func(name string, _ []byte) {
		if found {
			return
		}
		node, _ := platform.Object(ctx, "v1", "Node", "", name) // List omits the status
		for _, image := range jsontree.List(node, "status", "images") {
			for _, reference := range jsontree.List(image, "names") {
				found = found || strings.HasPrefix(jsontree.Text(reference), placeholderRegistry+"/controlplane:")
			}
		}
	})
	return found
}
