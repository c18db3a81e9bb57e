package analyze

import (
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// backendTLSPolicy reports why a policy has no effect, or fails requests.
func (a *analysis) backendTLSPolicy(p *rule.BackendTLS) {
	if p.TLS == nil || len(p.Targets) == 0 {
		return // it has a finding
	}
	status := world.BackendTLSStatusOf(a.snapshot, p)
	if len(status.Gateways) == 0 {
		if !a.coverage.partial { // it may be for another controller's Gateways
			a.add(mesh.LevelInfo, mesh.CodeNoEffect, at(p.Origin, "spec.targetRefs"),
				"for sidecars and Istio Gateways, originate TLS with a DestinationRule",
				"no Gateway API Gateway of Isthmus routes to the targets, so the policy has no effect")
		}
		return
	}
	if r := status.Rejected; r.Reason == world.TLSConflicted || r.Reason == world.TLSTargetNotFound && !a.coverage.partial {
		a.warn(mesh.CodeNoEffect, r.Origin, "correct or remove the target", "the policy does not apply to this target: %s", r.Message)
	}
	// Files have no ConfigMaps or secrets, only a cluster does.
	if u := status.Unresolved; u.Reason == world.InvalidCAKind || u.Reason != "" && a.snapshot.Trust != nil {
		effect := "backends with certificates from that CA are rejected"
		if status.Rejected.Reason == world.NoValidCA {
			effect = "requests to the targets fail"
		}
		a.warn(mesh.CodeNothingToShow, u.Origin, "correct the reference, or create what it refers to", "%s: %s", u.Message, effect)
	}
}
