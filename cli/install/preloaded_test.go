package install

import (
	"context"
	"io"
	"testing"

	"isthmus.dev/isthmus/cli/command"
)

// nodeWithImage is a cluster without Isthmus, whose node has one image.
type nodeWithImage struct {
	command.Platform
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
		open := func(command.Kubernetes) (command.Platform, error) { return nodeWithImage{image: c.image}, nil }
		err := requireRegistry(t.Context(), &command.Globals{}, open, map[string]any{"image": map[string]any{"pullPolicy": c.pullPolicy}}, "")
		if (err == nil) != c.accepted {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// runningImage is a cluster whose control plane runs an image.
type runningImage struct{ nodeWithImage }

func (r runningImage) Object(context.Context, string, string, string, string) (map[string]any, error) {
	pod := map[string]any{"containers": []any{map[string]any{"image": r.image}}}
	return map[string]any{"spec": map[string]any{"template": map[string]any{"spec": pod}}}, nil
}

func TestDefaultRegistryDoesNotReplaceWorkingImages(t *testing.T) {
	const release = "example.com/release"
	loaded, pulled := nodeWithImage{image: "isthmus.dev/controlplane:1"}, nodeWithImage{image: release + "/controlplane:1"}
	for _, c := range []struct {
		command        string
		cluster        command.Platform
		released, want string
	}{
		{"install", nodeWithImage{}, release, ""},
		{"install", loaded, release, "isthmus.dev"},
		{"install", runningImage{loaded}, release, "isthmus.dev"},
		{"upgrade", runningImage{loaded}, release, "isthmus.dev"},
		{"upgrade", runningImage{loaded}, "", ""},
		{"upgrade", runningImage{pulled}, "example.com/moved", ""},
		{"upgrade", runningImage{pulled}, "", release},
	} {
		g, values := &command.Globals{}, map[string]any{}
		g.Printer.Err = io.Discard
		var err error
		if c.command == "install" {
			err = requireRegistry(t.Context(), g, func(command.Kubernetes) (command.Platform, error) { return c.cluster, nil }, values, c.released)
		} else {
			err = upgradeRegistry(t.Context(), g, c.cluster, values, c.released)
		}
		if got := command.JSONText(values, "image", "registry"); err != nil || got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}
