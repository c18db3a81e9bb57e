package install

import (
	"context"
	"strings"
	"testing"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/mesh/health"
)

type injectedPods struct {
	command.Platform
	sidecars []installation.Pod
}

func (p injectedPods) Sidecars(context.Context) ([]installation.Pod, error) { return p.sidecars, nil }

func TestStagesListPinsAndRestarts(t *testing.T) {
	documents, err := manifestsOver(map[string]any{}, nil, []string{"image.tag=new,proxy.tags.*=old,proxy.tags.bad=a/b,proxy.tags.staging="})
	if err != nil {
		t.Fatal(err)
	}
	p := injectedPods{sidecars: []installation.Pod{
		{Namespace: "shop", Name: "pinned", ProxyImage: "isthmus.dev/proxy:old"},
		{Namespace: "shop", Name: "early", ProxyImage: "isthmus.dev/proxy:new"},
		{Namespace: "staging", Name: "db-0", ProxyImage: "isthmus.dev/proxy:old", OwnerKind: "StatefulSet", Owner: "db"},
	}}
	got := stagesOf(t.Context(), p, renderedControlPlane(documents)).checks()[0]
	for _, want := range []string{
		"*=old, staging=(not pinned)", `proxy.tags["bad"] is ignored`, ": shop/early, staging/db-0",
		"kubectl -n staging rollout restart statefulset/db", "recreate shop/early",
	} {
		if got.Status != health.Warn || !strings.Contains(got.Message+got.Hint, want) {
			t.Errorf("got %v, want a warning with %q", got, want)
		}
	}
}
