package kubernetes

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

func (c *cluster) Checks(ctx context.Context) []health.Check {
	return slices.Concat(c.declared.checkMembership(ctx, c.client.Dynamic()), c.source.Checks(), []health.Check{c.writes.Check()},
		c.imports.Checks(), c.invitations.Checks(), checkPins(c.state.Snapshot(), c.Sidecar.Tags, version.String(), c.proxies()),
		c.checkSidecars(ctx), c.guards.Checks(), c.machines.checks(ctx), c.client.Checks(ctx), c.checkAdminPermission())
}

// checkAdminPermission warns even of an explicit false, because helm upgrade --reuse-values copies it from the chart of 0.3.0.
func (c *cluster) checkAdminPermission() []health.Check {
	if !c.WaiveAdminPermission {
		return nil
	}
	return []health.Check{{
		ID: "admin-permission", Status: health.Warn,
		Message: "every user who may forward ports in " + mesh.SystemNamespace + " can change membership, trust and credentials",
		Hint:    "bind the administrators to the Role isthmus-admin, and set the Helm value controlPlane.requireAdminPermission=true",
	}}
}

// CheckStorage is the check of the disk, where that is Secrets.
func (c *cluster) CheckStorage(ctx context.Context) health.Check {
	damaged, err := c.secrets.Damaged(ctx)
	unwritten := cmp.Or(err, c.allocated.Failure(), c.copies.Failure())
	check := health.Check{ID: "disk", Status: health.OK, Message: "the state Secrets in namespace " + mesh.SystemNamespace + " are intact"}
	switch {
	case len(damaged) > 0:
		check.Status, check.Message = health.Fail, "Secrets that hold the state for the next control plane leader were deleted or edited: "+hint.Several(damaged, 3)
		check.Hint = "restore them in namespace " + mesh.SystemNamespace + " from a backup before this control plane stops"
	case unwritten != nil:
		check.Status, check.Message = health.Warn, "the next control plane leader may start with outdated state: "+unwritten.Error()
		check.Hint = "nothing is lost while the other clusters are reachable; check the API server and the resource quota of the control plane's namespace, or export fewer services from the other clusters"
	}
	return check
}

// checkSidecars is about pods that lack a sidecar which they would get today: they started before their namespace was selected, or before
// Isthmus was installed.
func (c *cluster) checkSidecars(ctx context.Context) []health.Check {
	s := c.state.Snapshot()
	if s.Trust == nil {
		return nil
	}
	bare := map[string]bool{}
	for name, w := range s.Workloads.All() {
		if w.Bare && !w.Machine {
			bare[name.Namespace] = true
		}
	}
	pods, err := c.client.Selected(ctx, bare)
	if err != nil {
		return []health.Check{{ID: "sidecars", Status: health.Warn, Message: "cannot see which pods lack a sidecar: " + err.Error(), Hint: hint.Of(err)}}
	}
	return []health.Check{bareOf(c.Sidecar.Missing(pods))}
}

// Of pods without a sidecar, and commands that make them anew, the first ones are named.
const mostBare, mostRestarts = 3, 5

func bareOf(m inject.Missing) health.Check {
	if len(m.Pods) == 0 && len(m.Skipped) > 0 {
		return health.Check{ID: "sidecars", Status: health.OK, Message: "every pod selected for injection has a sidecar, except those that the injector skips: " + hint.Several(m.Skipped, mostBare)}
	}
	if len(m.Pods) == 0 {
		return health.Check{ID: "sidecars", Status: health.OK, Message: "every pod selected for injection has a sidecar"}
	}
	fix := strings.Join(m.Commands[:min(len(m.Commands), mostRestarts)], " && ")
	if len(m.Alone) > 0 {
		if fix != "" {
			fix += "; "
		}
		fix += "recreate these pods manually, because no controller manages them: " + hint.Several(m.Alone, mostBare)
	}
	return health.Check{ID: "sidecars", Status: health.Warn, Message: "pods selected for injection are running without a sidecar: " + hint.Several(m.Pods, mostBare), Hint: fix}
}
