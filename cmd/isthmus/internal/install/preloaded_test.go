package install

import (
	"context"
	"testing"

	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/internal/cli"
)

// nodeWithImage is a cluster without Isthmus, whose node has one image.
type nodeWithImage struct {
	client.Platform
	image string
}

func (n nodeWithImage) Object(context.Context, string, string, string, string) (map[string]any, error) {
	return map[string]any{"status": map[string]any{"images": []any{map[string]any{"names": []any{n.image}}}}}, nil
}

func (n nodeWithImage) List(_ context.Context, _ string, visit func(string, []byte)) error {
	visit("node", nil)
	return nil
}

func TestPreloadedImagesNeedNoRegistry(t *testing.T) {
	for _, c := range []struct {
		image, pullPolicy string
		accepted          bool
	}{
		{"isthmus.dev/controlplane:1", "", true},
		{"registry.k8s.io/pause:3", "Never", true},
		{"example.com/isthmus.dev/controlplane:1", "", false},
	} {
		open := func(cli.Kubernetes) (client.Platform, error) { return nodeWithImage{image: c.image}, nil }
		err := requireRegistry(t.Context(), &cli.Globals{}, open, map[string]any{"image": map[string]any{"pullPolicy": c.pullPolicy}})
		if (err == nil) != c.accepted {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
