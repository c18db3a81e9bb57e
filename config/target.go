package config

import (
	"google.golang.org/protobuf/proto"
	typev1 "istio.io/api/type/v1beta1"

	"isthmus.dev/isthmus/mesh"
)

// targetFields attach a policy to a waypoint or a Gateway API gateway. Istio's sidecars ignore such a policy too.
var targetFields = beneath([]string{"spec.targetRef", "spec.targetRefs"}, []field{
	{path: "group", note: noSidecar, test: "config TestAcceptedAsInIstio"},
	{path: "kind", note: noSidecar, test: "config TestAcceptedAsInIstio"},
	{path: "name", note: noSidecar, test: "config TestAcceptedAsInIstio"},
	{path: "namespace", note: noSidecar, test: "config TestAcceptedAsInIstio"},
})

const noSidecar = "The object then selects no workload, and gets warning " + mesh.CodeNoTarget

// attachable is a policy that selects either workloads or targets.
type attachable interface {
	GetSelector() *typev1.WorkloadSelector
	GetTargetRef() *typev1.PolicyTargetReference
	GetTargetRefs() []*typev1.PolicyTargetReference
}

// targeted reports whether spec is a policy with targetRef or targetRefs, and adds the finding if so.
func (m *maker) targeted(spec proto.Message) bool {
	p, ok := spec.(attachable)
	if !ok || p.GetTargetRef() == nil && len(p.GetTargetRefs()) == 0 {
		return false
	}
	field := "targetRefs"
	if len(p.GetTargetRefs()) == 0 {
		field = "targetRef"
	}
	at := []any{"spec", field}
	if p.GetSelector() != nil {
		m.invalid(at, "selector and %s cannot both be set", field)("remove %s", field)
		return true
	}
	m.warning(mesh.CodeNoTarget, at, "the %s has no effect: %s applies only to waypoints and Gateway API gateways, which Isthmus does not run", m.item.Kind, field)(
		"use selector.matchLabels: the labels of a Service's selector, or istio: ingressgateway in namespace %s for the ingress gateway", mesh.SystemNamespace)
	return true
}

// warning reports a value that is accepted but does not have the effect that its author expects.
func (m *maker) warning(code string, steps []any, format string, args ...any) func(string, ...any) {
	n, path := m.locate(steps)
	return m.r.at(n, m.item.ID().String()).level(mesh.LevelWarning, code, "", path, format, args...)
}
