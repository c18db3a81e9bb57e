package config

import (
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"
	typev1 "istio.io/api/type/v1beta1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/guard"
)

// targetFields attach a policy to Gateways of the Gateway API.
var targetFields = beneath([]string{"spec.targetRef", "spec.targetRefs"}, []field{
	{path: "group", note: "`gateway.networking.k8s.io`.", test: "controlplane/world/attach TestPoliciesTargetGateways"},
	{path: "kind", note: "`Gateway`. Any other target needs a waypoint, so it has no effect: error " + mesh.CodeUnenforcedGuard + " for a security policy, and otherwise warning " + mesh.CodeNoTarget + ".", test: "config TestAcceptedAsInIstio"},
	{path: "name", note: "See [Policies](gateway-api.md#policies).", test: "controlplane/world/attach TestPoliciesTargetGateways"},
	{path: "namespace", note: "Must be the policy's own.", test: "controlplane/world/attach TestPoliciesTargetGateways"},
})

// attachable is a policy that selects either workloads or targets.
type attachable interface {
	GetSelector() *typev1.WorkloadSelector
	GetTargetRef() *typev1.PolicyTargetReference
	GetTargetRefs() []*typev1.PolicyTargetReference
}

// attachPolicy limits a policy with targetRef or targetRefs to its Gateways. It reports whether the object has any effect.
func (m *maker) attachPolicy(spec proto.Message, o *rule.Object) bool {
	p, ok := spec.(attachable)
	if !ok || p.GetTargetRef() == nil && len(p.GetTargetRefs()) == 0 {
		return true
	}
	field, refs := "targetRefs", p.GetTargetRefs()
	if len(refs) == 0 {
		field, refs = "targetRef", []*typev1.PolicyTargetReference{p.GetTargetRef()}
	}
	at := []any{"spec", field}
	if p.GetSelector() != nil || p.GetTargetRef() != nil && field == "targetRefs" {
		m.invalid(at, "only one of selector, targetRef and targetRefs can be set")("remove %s", field)
		return false
	}
	var gateways []string
	for _, ref := range refs {
		switch {
		case ref.GetKind() != KindGateway && isGuard(m.item.ID(), m.root):
			level := mesh.LevelError
			if m.stored {
				level = mesh.LevelWarning // its Gateways still enforce it; package analyze reports the error
			}
			n, path := m.locate(at)
			m.r.at(n, m.item.ID().String()).level(level, mesh.CodeUnenforcedGuard, "", path,
				"nothing would enforce the %s for %s %s: such a target needs a waypoint, which Isthmus does not run", m.item.Kind, ref.GetKind(), ref.GetName())(
				"write it with selector.matchLabels; then remove this target, or annotate the policy with %s", guard.Waiver())
		case ref.GetKind() != KindGateway:
			m.warning(mesh.CodeNoTarget, at, "the %s has no effect on %s %s: such a target needs a waypoint, which Isthmus does not run", m.item.Kind, ref.GetKind(), ref.GetName())(
				"use selector.matchLabels with the labels of the Service's selector, or target a Gateway")
		case ref.GetGroup() != gatewayAPIGroup || !mesh.IsObjectName(ref.GetName()) || ref.GetNamespace() != "" && ref.GetNamespace() != m.item.Namespace:
			m.invalid(at, "Gateway %q is not a Gateway API Gateway in the policy's namespace", ref.GetName())("set group: %s and name, and create the policy in the Gateway's namespace", gatewayAPIGroup)
		default:
			gateways = append(gateways, ref.GetName())
		}
	}
	switch {
	case len(gateways) == 0:
		return false
	case o.Access != nil:
		o.Access.Gateways, o.Access.TargetField, o.Access.Labels = gateways, field, gatewayLabel(gateways)
	case o.Telemetry != nil:
		o.Telemetry.Gateways, o.Telemetry.TargetField, o.Telemetry.Labels = gateways, field, gatewayLabel(gateways)
	}
	return true
}

// isGuard reports whether a document may restrict traffic, and is not waived.
func isGuard(name mesh.ObjectName, root *yaml.Node) bool {
	object, err := toJSON(root)
	return err != nil || guard.Of(name.Kind, name.Namespace, object) != nil
}

func gatewayLabel(gateways []string) map[string]string {
	return map[string]string{mesh.LabelGatewayName: gateways[0]}
}

// warning reports a value that is accepted but does not have the effect that its author expects.
func (m *maker) warning(code string, steps []any, format string, args ...any) func(string, ...any) {
	n, path := m.locate(steps)
	return m.r.at(n, m.item.ID().String()).level(mesh.LevelWarning, code, "", path, format, args...)
}
