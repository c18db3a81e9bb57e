package app

import (
	"context"
	"strings"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/several"
)

// checkInside are the checks that only a control plane in Kubernetes has.
func (cp *controlPlane) checkInside(ctx context.Context) []*adminpb.Check {
	if cp.registry.kube == nil {
		return nil
	}
	return append(cp.checkSidecars(ctx), cp.registry.kube.Standing(ctx)...)
}

// checkSidecars is about pods that lack a sidecar which they would get today: they started before their namespace was selected, or before this
// cluster was in a federation.
func (cp *controlPlane) checkSidecars(ctx context.Context) []*adminpb.Check {
	s := cp.world.Snapshot()
	if s.Trust == nil {
		return nil
	}
	bare := map[string]bool{}
	for name, w := range s.Workloads.All() {
		if w.Bare {
			bare[name.Namespace] = true
		}
	}
	pods, err := cp.registry.kube.Selected(ctx, bare)
	if err != nil {
		return []*adminpb.Check{{Id: "sidecars", Status: "warn", Message: "cannot see which pods lack a sidecar: " + err.Error(), Hint: hint.Of(err)}}
	}
	return []*adminpb.Check{bareOf(inject.MissingOf(pods))}
}

// Of pods without a sidecar, and commands that make them anew, the first ones are named.
const mostBare, mostRestarts = 3, 5

func bareOf(m inject.Missing) *adminpb.Check {
	if len(m.Pods) == 0 {
		return &adminpb.Check{Id: "sidecars", Status: "ok", Message: "every pod selected for injection has a sidecar"}
	}
	fix := strings.Join(m.Commands[:min(len(m.Commands), mostRestarts)], " && ")
	if len(m.Alone) > 0 {
		if fix != "" {
			fix += "; "
		}
		fix += "recreate these pods manually, because no controller manages them: " + several.Of(m.Alone, mostBare)
	}
	return &adminpb.Check{Id: "sidecars", Status: "warn", Message: "pods selected for injection are running without a sidecar: " + several.Of(m.Pods, mostBare), Hint: fix}
}
