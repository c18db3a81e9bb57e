package install

import (
	"context"
	"slices"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/cli/migrate"
	"isthmus.dev/isthmus/mesh/health"
)

const listInjectors = "run the command as a user who may list webhook configurations, namespaces, workloads, Services and EndpointSlices"

// checkInjectors reports what is left between Istio and Isthmus.
func checkInjectors(ctx context.Context, platform command.Platform) (out []health.Check) {
	reader, ok := platform.(migrate.InjectorReader)
	if !ok {
		return nil
	}
	check := health.Check{ID: "injection-labels", Status: health.OK, Message: "every request for a sidecar matches a running injector"}
	state, err := reader.Injectors(ctx)
	if err != nil {
		check.Status, check.Message, check.Hint = health.Warn, "not tried: "+err.Error(), listInjectors
		return []health.Check{check}
	}
	for _, p := range state.Problems() {
		found := health.Check{ID: check.ID, Status: health.Warn}
		if p.Webhook != "" {
			found = health.Check{ID: "istio-webhooks", Status: health.Warn}
		}
		if p.Broken {
			found.Status = health.Fail
		}
		found.Message, found.Hint = p.Message, p.Fix
		out = append(out, found)
	}
	if !slices.ContainsFunc(out, func(c health.Check) bool { return c.ID == check.ID }) {
		out = append(out, check)
	}
	return out
}

// announceUninjected warns of the pods that Istio will not inject either. It is silent in a cluster without Istio's webhooks.
func announceUninjected(ctx context.Context, g *command.Globals, platform command.Platform) {
	reader, ok := platform.(migrate.InjectorReader)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	state, err := reader.Injectors(ctx)
	if err != nil {
		warn(&g.Printer, "cannot tell whether Istio injects the restarted pods: "+err.Error(), listInjectors)
	} else if after := state.Without(migrate.Isthmus); len(after.Webhooks) > 0 {
		for _, p := range after.Problems() {
			warn(&g.Printer, "after uninstalling, "+p.Message, p.Fix)
		}
	}
}
