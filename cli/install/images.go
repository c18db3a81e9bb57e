package install

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/version"
)

const (
	// placeholderRegistry names images that were loaded onto the nodes. The chart never pulls from it.
	placeholderRegistry = "isthmus.dev"
	noRegistry          = "no image registry is set, and this build of the CLI knows none"
	setRegistry         = "push the images with 'make push REGISTRY=R TAG=T'; then add --set image.registry=R,image.tag=T, " +
		"or export ISTHMUS_REGISTRY=R ISTHMUS_TAG=T"
	// glance limits a request that a command can do without.
	glance = 5 * time.Second
)

// valuesFromEnv returns the Helm values that the environment sets. Files and --set override them.
func valuesFromEnv(g *command.Globals) map[string]any {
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

func hasRegistry(values map[string]any) bool {
	return command.JSONText(values, "image", "registry") != ""
}

// withRegistry returns the manifests for values, once it is settled where the images come from.
func withRegistry(ctx context.Context, g *command.Globals, open command.Opener, values map[string]any) ([]byte, error) {
	if err := requireRegistry(ctx, g, open, values, version.Registry()); err != nil {
		return nil, err
	}
	return manifestsOver(values, nil, nil)
}

// requireRegistry fails if neither values nor the release name a registry, unless the cluster has images that were loaded under
// the default name. A release's registry does not replace those, so it then sets that name in values.
func requireRegistry(ctx context.Context, g *command.Globals, open command.Opener, values map[string]any, released string) error {
	if hasRegistry(values) || command.JSONText(values, "image", "pullPolicy") == "Never" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, glance)
	defer cancel()
	var running string
	platform, err := open(g.Kubernetes)
	if err == nil {
		running, err = runningRegistry(ctx, platform)
	}
	loaded := running == placeholderRegistry || err == nil && (running == "" || released == "") && preloaded(ctx, platform)
	switch {
	case loaded && released != "":
		keepRegistry(g, values, placeholderRegistry)
		return nil
	case loaded, released != "":
		return nil
	case err != nil: // the error keeps its code, and the user learns of both problems at once
		return hint.Wrap(fmt.Errorf("%s; also: %w", noRegistry, err), strings.TrimSuffix(setRegistry+"; also: "+hint.Of(err), "; also: "))
	}
	return hint.Wrap(hint.Code(errors.New(noRegistry), exit.CodeUsage), setRegistry)
}

// runningRegistry returns the registry of the installed control plane's image, or "".
func runningRegistry(ctx context.Context, platform command.Platform) (string, error) {
	deployment, err := readObject(ctx, platform, "apps/v1", "Deployment", chart.Namespace, "isthmus-controlplane")
	for _, container := range deployment.Spec.Template.Spec.Containers {
		if registry, _, found := strings.Cut(container.Image, "/controlplane:"); found {
			return registry, nil
		}
	}
	return "", err
}

// upgradeRegistry keeps an upgrade from switching between loaded and pulled images only because this CLI has another default.
func upgradeRegistry(ctx context.Context, g *command.Globals, platform command.Platform, values map[string]any, released string) error {
	running, err := runningRegistry(ctx, platform)
	if !hasRegistry(values) && running != "" && (running == placeholderRegistry) != (released == "") {
		keepRegistry(g, values, running)
	}
	return err
}

func keepRegistry(g *command.Globals, values map[string]any, registry string) {
	chart.Merge(values, map[string]any{"image": map[string]any{"registry": registry}})
	g.Printer.Progressf("the cluster has images of %s, so that is the default of image.registry", terminal.Clean(registry))
}

// preloaded reports whether a node has the control plane's image under the default name. Nodes that cannot be read do not count.
func preloaded(ctx context.Context, platform command.Platform) (found bool) {
	_ = platform.List(ctx, "nodes", func(name string, _ []byte) {
		if found {
			return
		}
		node, _ := platform.Object(ctx, "v1", "Node", "", name) // List omits the status
		for _, image := range command.JSONList(node, "status", "images") {
			for _, reference := range command.JSONList(image, "names") {
				found = found || strings.HasPrefix(command.JSONText(reference), placeholderRegistry+"/controlplane:")
			}
		}
	})
	return found
}
